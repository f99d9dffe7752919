package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// chooseAdvertised returns the address at which others reach this process: --advertise, or the
// bound address if it belongs to one network interface.
func chooseAdvertised(advertise string, bound net.Addr) (string, error) {
	if advertise != "" {
		host, port, err := net.SplitHostPort(advertise)
		if err != nil || host == "" || port == "" {
			return "", fmt.Errorf("--advertise %q: allowed: HOST:PORT, with brackets around an IPv6 address", advertise)
		}
		return net.JoinHostPort(host, port), nil // without brackets around an IPv4 address
	}
	if tcp, ok := bound.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		return "", fmt.Errorf("--bind %s is every address of this machine: --advertise must say HOST:PORT at which others reach it", bound)
	}
	return bound.String(), nil
}

// awaitRoute waits until a coordinator has an address, and this machine a route to it. Before that
// a worker cannot know at which address other machines reach it.
func awaitRoute(ctx context.Context, coordinators []string, dial func(network, address string) (net.Conn, error), log *slog.Logger) error {
	for {
		var errs []error
		for _, address := range coordinators {
			c, err := dial("udp", address) // chooses a route and sends nothing
			if err == nil {
				return c.Close()
			}
			errs = append(errs, err)
		}
		log.Warn("looking for a leader: waiting for the name server or the network", "error", errors.Join(errs...))
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// findOutwardAddress returns the address of this machine on the interface towards the coordinators.
// The address is empty if all coordinators have loopback addresses, since the cluster then consists
// of this machine, or names that cannot be looked up yet.
//
// On Debian and Ubuntu /etc/hosts gives a machine's own name the address 127.0.1.1. Other machines
// may use the same name, so findOutwardAddress then returns the address of a network interface.
func findOutwardAddress(coordinators []string) string {
	ownName := false
	for _, address := range coordinators {
		c, err := net.Dial("udp", address) // chooses a route and sends nothing
		if err != nil {
			continue
		}
		local, remote := c.LocalAddr().(*net.UDPAddr).IP, c.RemoteAddr().(*net.UDPAddr).IP
		_ = c.Close()
		if !remote.IsLoopback() && !local.IsLoopback() {
			return local.String()
		}
		ownName = ownName || !loopback.IsHost(address)
	}
	if ownName {
		return findInterfaceAddress()
	}
	return ""
}

// findInterfaceAddress returns the first address of this machine that other machines may reach, or
// an empty string.
func findInterfaceAddress() string {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return ""
	}
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}
