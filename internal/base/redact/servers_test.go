package redact

import "testing"

func TestServersLoseTheirCredentials(t *testing.T) {
	t.Parallel()
	for list, want := range map[string][2]string{
		"nats://a:4222, b":              {"nats://a:4222,b", "nats://a:4222,b"},
		"nats://joe:pw@a,tls://token@b": {"nats://a,tls://b", "nats://*@a,tls://*@b"},
		"joe:p@w@a:4222":                {"a:4222", "*@a:4222"},
		"joe:p://w@a":                   {"a", "*@a"},
		"wss://joe:pw@a/?key=value":     {"wss://a/?xxxxx", "wss://*@a/?xxxxx"},
		"wss://a/?key=val@ue":           {"wss://xxxxx", "wss://xxxxx"},
	} {
		if got := [2]string{Servers(list), MarkedServers(list, "*")}; got != want {
			t.Errorf("%s: got %q, want %q", list, got, want)
		}
	}
}
