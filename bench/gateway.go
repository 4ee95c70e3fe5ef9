package main

import "fmt"

// gatewayScenarios are those between two clusters of one server each.
func gatewayScenarios() []scenario {
	return []scenario{
		{name: "gateway: 1:1 128 B", counts: delivered, topology: superCluster(2), start: floodTo(128, "", 1)},
		{name: "gateway: queue group 128 B", counts: delivered, topology: superCluster(2), start: floodTo(128, "workers", 1)},
		{name: "gateway: request, 1 client", counts: replied, topology: superCluster(2), start: requestAcross},
	}
}

// superCluster is n clusters of one server, each of which lists all others.
func superCluster(n int) (t topology) {
	for range n {
		t = append(t, func(i int, all []linkAddresses) string {
			remotes := ""
			for j, other := range all[:n] {
				remotes += fmt.Sprintf("  { name: c%d, url: \"nats://%v\" }\n", j, other.gateway)
			}
			return fmt.Sprintf("gateway { name: c%d, listen: %q, gateways: [\n%s] }\n", i, all[i].gateway, remotes)
		})
	}
	return t
}
