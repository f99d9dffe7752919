"""Unchanged scripts, whose call of fit or train becomes a job."""
