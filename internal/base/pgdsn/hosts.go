package pgdsn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// A host is an entry of the list of hosts: its attempts with and without TLS.
type host []*pgconn.FallbackConfig

func hostsOf(config *pgconn.Config) []host {
	var hosts []host
	for _, attempt := range serversOf(config) {
		if last := len(hosts) - 1; last >= 0 && hosts[last].isContinuedBy(attempt) {
			hosts[last] = append(hosts[last], attempt)
			continue
		}
		hosts = append(hosts, host{attempt})
	}
	return hosts
}

func (h host) isContinuedBy(attempt *pgconn.FallbackConfig) bool {
	sameServer := h[0].Host == attempt.Host && h[0].Port == attempt.Port
	otherEncryption := (h[0].TLSConfig == nil) != (attempt.TLSConfig == nil)
	return len(h) == 1 && sameServer && otherEncryption
}

// arrangeHosts applies hostaddr and load_balance_hosts.
func arrangeHosts(config *pgconn.Config, given parameters) error {
	hosts := hostsOf(config)
	addresses := given.take("hostaddr")
	if addresses != "" {
		if err := resolveTo(config, hosts, strings.Split(addresses, ",")); err != nil {
			return err
		}
	}
	switch given.take("load_balance_hosts") {
	case "", "disable":
		return nil
	case "random":
		rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		attempts := slices.Concat(hosts...)
		config.Host = attempts[0].Host
		config.Port = attempts[0].Port
		config.TLSConfig = attempts[0].TLSConfig
		config.Fallbacks = attempts[1:]
		return nil
	}
	return errors.New("load_balance_hosts must be disable or random")
}

// resolveTo gives each host its address. The name remains for the check of its certificate. A host whose address is
// empty is looked up.
func resolveTo(config *pgconn.Config, hosts []host, addresses []string) error {
	if network, _ := pgconn.NetworkAddress(config.Host, config.Port); network == "unix" {
		return errors.New("hostaddr needs a host name: set host too, or give the address as host")
	}
	if len(addresses) != len(hosts) {
		return fmt.Errorf("hostaddr must have as many entries as host, which has %d", len(hosts))
	}
	known := make(map[string][]string)
	for i, address := range addresses {
		if address == "" {
			continue
		}
		if _, err := netip.ParseAddr(address); err != nil {
			return fmt.Errorf("entry %d of hostaddr is not an IP address", i+1)
		}
		name := hosts[i][0].Host
		known[name] = append(known[name], address)
	}
	lookUp := config.LookupFunc
	config.LookupFunc = func(ctx context.Context, name string) ([]string, error) {
		if addresses := known[name]; addresses != nil {
			return addresses, nil
		}
		return lookUp(ctx, name)
	}
	return nil
}
