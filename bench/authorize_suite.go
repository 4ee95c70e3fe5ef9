package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	chatClients, roomsPerClient = 1000, 20 // at full size
	floodedRooms                = 1000

	unlistedRow = "user without the list, against the baseline"

	// chatScript gives a user whose name begins with "static" all rooms. For any other, each room needs a key.
	chatScript = `export default ({ user }) => {
  const rooms = user.startsWith("static") ? ["room.>"] : { authorize: ["room.>"] };
  return { user, account: "BENCH", publish: rooms, subscribe: rooms };
};
export const authorize = (request, ctx) => !request.wildcard && !!ctx.kv("STREAMS/rooms").get(request.subject);`
)

// An authorizeRow measures a user with a list authorize, and its static twin.
type authorizeRow struct {
	name, unit, bound string
	measure           func(ctx context.Context, s *server, user string) (float64, error)
}

// authorizeRows returns those that were asked for.
func (o options) authorizeRows() []authorizeRow {
	return slices.DeleteFunc([]authorizeRow{
		{"remembered publish, 1 subject", "messages/s", "floor: ratio 0.9", o.floodRooms(1)},
		{"remembered publish, 1,000 subjects", "messages/s", "floor: ratio 0.9", o.floodRooms(floodedRooms)},
		{"clients back after a restart", "s", "aim: 5 s", o.restartChat},
	}, func(r authorizeRow) bool { return !o.selectsRow(r.name) })
}

func (o options) selectsRow(name string) bool {
	return o.run.MatchString(name) && !o.skip.MatchString(name)
}

// authorizeRowNames returns the names of all rows of the suite that were asked for.
func (o options) authorizeRowNames() (names []string) {
	for _, r := range o.authorizeRows() {
		names = append(names, r.name)
	}
	names = append(names, rightsGetRow, rightsPutRow, returnRow, questionsRow, joinRow)
	if o.hasBaseline() {
		names = append(names, unlistedRow)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !o.selectsRow(name) })
}

// benchAuthorize runs the authorization suite. The last program is the one that is measured.
func benchAuthorize(ctx context.Context, o options, programs []program, dir string, out io.Writer) error {
	p := programs[len(programs)-1]
	twins, err := o.twinCells(ctx, p, dir)
	if err != nil {
		return err
	}
	rights, err := o.rightsCells(ctx, p, dir)
	if err != nil {
		return err
	}
	crowds, err := o.crowdCells(ctx, p, dir)
	if err != nil {
		return err
	}
	head := []string{"row", "unit", "measured", "compared with", "ratio", "bound"}
	cells := slices.Concat([][]string{head}, twins, rights, crowds)
	if o.hasBaseline() && o.selectsRow(unlistedRow) {
		cell, err := o.unlistedCell(ctx, programs, dir)
		if err != nil {
			return err
		}
		cells = append(cells, cell)
	}
	r := report{out: out, markdown: o.markdown}
	r.facts(programs, fmt.Sprintf("medians of %d rounds", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return r.err
}

// startChat starts a server with chatScript.
func startChat(ctx context.Context, p program, dir string) (*server, error) {
	script := filepath.Join(dir, "chat.js")
	if err := os.WriteFile(script, []byte(chatScript), 0o600); err != nil {
		return nil, err
	}
	p.streams = interval.of(p.name)
	p.more = fmt.Appendf(nil, `auth: [{ driver: userpass }, { script: %q, grants: { kv: "STREAMS/rooms" } }]`, script)
	return startServer(ctx, p, dir)
}

// twinCells measures the rows that compare with static permissions.
func (o options) twinCells(ctx context.Context, p program, dir string) (cells [][]string, err error) {
	s, err := startChat(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	if err := createRooms(s.addr); err != nil {
		return nil, err
	}
	for _, row := range o.authorizeRows() {
		figures := make(map[string][]float64)
		for _, user := range slices.Repeat([]string{"static", "member"}, o.rounds) {
			figure, err := row.measure(ctx, s, user)
			if err != nil {
				return nil, fmt.Errorf("%s: %w\n%s", row.name, err, s.logTail())
			}
			figures[user] = append(figures[user], figure)
		}
		cells = append(cells, roundsCell(row.name, row.unit, figures["member"], figures["static"], row.bound))
	}
	return cells, nil
}

func roundsCell(name, unit string, measured, reference []float64, bound string) []string {
	return []string{name, unit, formatDigits(median(measured)), formatDigits(median(reference)),
		formatDigits(median(ratios(reference, measured))), bound}
}

// unlistedCell compares the rate of a user with static permissions on the baseline and on the measured program.
func (o options) unlistedCell(ctx context.Context, programs []program, dir string) ([]string, error) {
	var rates [2][]float64
	for i, p := range slices.Repeat(programs, o.rounds) {
		s, err := startChat(ctx, p, dir)
		if err != nil {
			return nil, err
		}
		rate, err := o.floodRooms(floodedRooms)(ctx, s, "static")
		s.stop()
		if err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", unlistedRow, err, s.logTail())
		}
		rates[i%2] = append(rates[i%2], rate)
	}
	return roundsCell(unlistedRow, "messages/s", rates[1], rates[0], "floor: ratio 0.95; aim: 1"), nil
}

func createRooms(addr address) error {
	nc, err := nats.Connect(addr.String(), nats.UserInfo(streamUser, benchPassword))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := nc.JetStream()
	if err != nil {
		return err
	}
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "rooms"})
	rooms := numbered("room.%04d", floodedRooms)
	for i := 0; i < len(rooms) && err == nil; i++ {
		_, err = bucket.PutString(rooms[i], "open")
	}
	return err
}

// floodRooms measures the rate of one publisher, once all its subjects are decided.
func (o options) floodRooms(rooms int) func(context.Context, *server, string) (float64, error) {
	return func(ctx context.Context, s *server, user string) (_ float64, err error) {
		s.end(syscall.SIGTERM) // it may still be reading the previous flood
		if err := s.launch(ctx); err != nil {
			return 0, err
		}
		l := new(load)
		defer func() { err = errors.Join(err, l.stop()) }()
		err = l.addCounted(rawSockets{}.receive(s.addr.as("static"), subscription{subjects: []string{"room.>"}}))
		if err == nil {
			flood := publication{subjects: numbered("room.%04d", rooms), size: 128}
			err = l.add(rawSockets{}.publish(s.addr.as(user), flood))
		}
		deciding, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for err == nil && l.count() < int64(2*rooms) {
			err = pause(deciding, time.Millisecond)
		}
		if err != nil {
			return 0, err
		}
		began, before := time.Now(), l.count()
		err = pause(ctx, o.timing.window)
		return float64(l.count()-before) / time.Since(began).Seconds(), err
	}
}

// restartChat returns the seconds from a server's start until all clients have their subscriptions.
func (o options) restartChat(ctx context.Context, s *server, user string) (float64, error) {
	s.end(syscall.SIGTERM)
	began := time.Now()
	if err := s.launch(ctx); err != nil {
		return 0, err
	}
	conns := make([]*nats.Conn, max(int(chatClients*o.size), 1))
	failures := make([]error, len(conns))
	var clients sync.WaitGroup
	for i := range conns {
		clients.Go(func() { conns[i], failures[i] = joinRooms(s.addr, fmt.Sprint(user, i)) })
	}
	clients.Wait()
	took := time.Since(began)
	for _, nc := range conns {
		nc.Close()
	}
	return took.Seconds(), cmp.Or(failures...)
}

// joinRooms subscribes to the rooms of one client. The caller must close the connection, which may be nil.
func joinRooms(addr address, user string) (*nats.Conn, error) {
	nc, err := nats.Connect(addr.String(), nats.UserInfo(user, benchPassword), nats.Timeout(time.Minute),
		nats.RetryOnFailedConnect(true))
	messages := make(chan *nats.Msg)
	rooms := numbered("room.%04d", roomsPerClient)
	for i := 0; i < len(rooms) && err == nil; i++ {
		_, err = nc.ChanSubscribe(rooms[i], messages)
	}
	if err == nil {
		err = nc.FlushTimeout(time.Minute)
	}
	if err == nil && errors.Is(nc.LastError(), nats.ErrPermissionViolation) {
		err = nc.LastError()
	}
	return nc, err
}
