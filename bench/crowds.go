package main

import (
	"fmt"
	"slices"
	"strconv"
)

// crowdScenarios have many connections on one subject, or beside one request.
func crowdScenarios() []scenario {
	all := []scenario{
		{name: "group of 500 beside churn", counts: replied, start: askingGroup(500, groupLoad{churns: true})},
		{name: "group of 5,000", counts: replied, start: askingGroup(5_000, groupLoad{})},
		{name: "group of 5,000 beside churn", counts: replied, start: askingGroup(5_000, groupLoad{churns: true})},
		{
			name: "group of 5,000, new subjects", counts: replied,
			start: askingGroup(5_000, groupLoad{newSubjects: true}),
		},
		{name: "1,000 publish to all", counts: delivered, stretch: 3, start: publishingToAll(1_000)},
		{name: "varz beside 8,000 connections", counts: "answer", monitor: true, start: askingVarz(8_000)},
	}
	for i := range all {
		all[i].name, all[i].rawOnly = "crowd: "+all[i].name, true
	}
	return all
}

// A groupLoad says what accompanies each message to a queue group.
type groupLoad struct {
	churns      bool // another connection subscribes to a new inbox with a wildcard, and ends its previous one
	newSubjects bool // the message has a subject of its own
}

// groupConnections is the number of connections among which the members of a large group are divided.
const groupConnections = 50

// askingGroup sends one message at a time to a queue group, each followed by a PING whose PONG it awaits.
func askingGroup(members int, gl groupLoad) func(*load, generator) error {
	return func(l *load, g generator) error {
		subjects := slices.Repeat([]string{"bench.work.*"}, max(members/groupConnections, 1))
		for range min(members, groupConnections) {
			s := subscription{subjects: subjects, queue: "workers", sid: 1000}
			if err := l.add(g.receive(l.addr, s)); err != nil {
				return err
			}
		}
		requester, err := listen(l.addr, subscription{})
		if err != nil {
			return err
		}
		l.crew = append(l.crew, &herd{conns: []rawConn{requester.conn}})
		publisher, err := listen(l.addr, subscription{})
		if err != nil {
			return err
		}
		return l.addCounted(publisher.spawn(func() error { return gl.run(publisher, requester.conn) }), nil)
	}
}

func (gl groupLoad) run(publisher *rawAgent, requester rawConn) error {
	payload := filler(128)
	for i := 1; ; i++ {
		if gl.churns {
			err := requester.confirm(fmt.Appendf(nil, "SUB _INBOX.%d.* %d\r\nUNSUB %d\r\n", i, i, i-1))
			if err != nil {
				return err
			}
		}
		subject := "bench.work.job"
		if gl.newSubjects {
			subject += strconv.Itoa(i)
		}
		if err := publisher.conn.confirm(appendPub(nil, subject, "", payload)); err != nil {
			return err
		}
		publisher.n.Add(1)
	}
}

// publishingToAll has clients that all subscribe to one subject. They take turns to publish on it, ten at a time, and
// then all read those ten messages. Each has had its turn before the measurement begins.
func publishingToAll(clients int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		const subject, atOnce = "bench.all", 10
		all, err := gather(l.addr, slices.Repeat([]string{subject}, clients))
		if err := l.add(all, err); err != nil {
			return err
		}
		conns := all.(*herd).conns
		readers := make([]*frameReader, len(conns))
		for i, c := range conns {
			readers[i] = &frameReader{conn: c, buf: make([]byte, 8<<10)}
		}
		message := appendPub(nil, subject, "", filler(128))
		round := func(publishers []rawConn) error {
			for _, c := range publishers {
				if err := c.write(message); err != nil {
					return err
				}
			}
			for i := range len(readers) * len(publishers) {
				if _, err := readers[i/len(publishers)].next(); err != nil {
					return err
				}
			}
			return nil
		}
		turns := slices.Collect(slices.Chunk(conns, atOnce))
		for _, publishers := range turns {
			if err := round(publishers); err != nil {
				return err
			}
		}
		a := newMQTTAgent(l) // which only repeats a step, and has no connection of its own
		turn := 0
		a.repeat(func() error {
			publishers := turns[turn%len(turns)]
			turn++
			err := round(publishers)
			a.n.Add(int64(len(publishers) * len(conns)))
			return err
		})
		return nil
	}
}

// askingVarz asks for /varz, one request at a time, beside idle connections.
func askingVarz(idle int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		if err := l.add(gather(l.addr, numbered("bench.idle.%d", idle))); err != nil {
			return err
		}
		return l.addCounted(watchPage(l.addr, "/varz", l.latency.recorder()))
	}
}
