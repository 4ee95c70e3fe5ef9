package main

import (
	"errors"
	"os/exec"
	"testing"
	"time"
)

func TestMQTTLoads(t *testing.T) {
	servers := map[string]func(*testing.T) program{
		natsName: reference,
		mosquittoName: func(t *testing.T) program {
			path, err := exec.LookPath(mosquittoName)
			if err != nil {
				t.Skip("NOT TESTED: mosquitto is missing")
			}
			return program{name: mosquittoName, path: path, open: true}
		},
	}
	// One server runs all loads in turn, since its start costs more than they do.
	for name, find := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := find(t)
			p.mqtt, p.streams = true, durable.of(name)
			s, err := startServer(t.Context(), p, t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer s.stop()
			for _, test := range []struct {
				name  string
				start func(*load, generator) error
				want  int64 // for the fan-in loads, more than the two rounds that need no delivery
			}{
				{"QoS 0", mqttFanIn(3, 0, 5), 60},
				{"QoS 1", mqttFanIn(3, 1, 2), 24},
				{"idle", mqttIdle(25), 0},
				{"retained", mqttRetained(1_000), 3},
			} {
				l := &load{addr: s.addr}
				err := test.start(l, nil)
				for began := time.Now(); err == nil && l.count() < test.want; time.Sleep(time.Millisecond) {
					if time.Since(began) > mqttTimeout {
						err = errSilent
					}
				}
				if err := errors.Join(err, l.stop()); err != nil {
					t.Errorf("%s: %v", test.name, err)
				}
			}
			if p.open {
				return
			}
			c, err := dialMQTT(s.addr, "denied", 16)
			if err != nil {
				t.Fatal(err)
			}
			defer c.close()
			if err := c.subscribe("forbidden", 0); !errors.Is(err, errRefused) {
				t.Errorf("subscribing without permission gave %v", err)
			}
		})
	}
}
