package main

import "fmt"

// mqttVisits has devices with stored sessions that take turns: each connects, publishes at QoS 1, and disconnects.
// With subscribes, each session has a filter at QoS 1, on which nothing arrives.
func mqttVisits(subscribes bool) func(*load, generator) error {
	const devices = 200
	return func(l *load, _ generator) error {
		visit := func(i int) error {
			login := mqttLogin{clientID: fmt.Sprint("device-", i%devices), user: streamUser, resumes: true}
			c, err := connectMQTT(l.addr, login, 1<<10)
			if err != nil {
				return err
			}
			defer c.close()
			if subscribes && i < devices {
				if err := c.subscribe(fmt.Sprint("bench/commands/", i), 1); err != nil {
					return err
				}
			}
			reading := appendMQTTPublish(nil, "bench/readings/"+login.clientID, 1, 0, 1)
			if _, err := c.request(reading, mqttPubAck); err != nil {
				return err
			}
			return c.disconnect()
		}
		for i := range devices {
			if err := visit(i); err != nil {
				return err
			}
		}
		a := newMQTTAgent(l)
		a.repeat(func() error {
			err := visit(devices + int(a.n.Load()))
			a.n.Add(1)
			return err
		})
		return nil
	}
}

// disconnect sends DISCONNECT, and waits until the server closes the connection.
func (c *mqttConn) disconnect() error {
	const mqttDisconnect = 0xe0
	if err := c.send([]byte{mqttDisconnect, 0}); err != nil {
		return err
	}
	if first, _, err := c.next(); err == nil {
		return fmt.Errorf("got packet %#x after DISCONNECT", first)
	}
	return nil
}
