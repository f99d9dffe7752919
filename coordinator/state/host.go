package state

// HostsVersion is the version of the log from which coordinators read jobs with what.program.host.
const HostsVersion = 10
