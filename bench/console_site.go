package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"time"
)

// consoleBlock turns logins on. With users only in the system account, everybody else is in the default account.
const consoleBlock = `console { login: true }
accounts { SYS { users: [{user: admin, password: admin}] } }
system_account: SYS
`

// A consoleSite is a server or a cluster, with a client and two sessions on the console of its first server.
type consoleSite struct {
	*site
	stop         func()
	user, system *http.Client
}

func openConsoleSite(ctx context.Context, p program, servers, size int, dir string) (*consoleSite, error) {
	p.open = true
	p.monitor = true
	p.streams = durable.of(p.name)
	p.more = []byte(consoleBlock)
	s := &consoleSite{site: &site{ctx: ctx, size: size}}
	if err := s.start(p, servers, dir); err != nil {
		return nil, err
	}
	err := s.connect()
	if err == nil {
		s.user, err = s.login(`{}`)
	}
	if err == nil {
		s.system, err = s.login(`{"user": "admin", "password": "admin"}`)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *consoleSite) start(p program, servers int, dir string) error {
	if servers == 1 {
		single, err := startServer(s.ctx, p, dir)
		if err != nil {
			return err
		}
		s.server = single
		s.stop = func() { single.stop() }
		return nil
	}
	d, err := deploy(s.ctx, cluster(servers), servers, p, dir)
	if err != nil {
		return err
	}
	s.server = d.servers[0]
	s.stop = func() { d.stop() }
	return nil
}

func (s *consoleSite) close() {
	if s.conn != nil {
		s.conn.Close()
	}
	s.stop()
}

func (s *consoleSite) url(path string) string {
	return fmt.Sprintf("http://%v/console/api/%s", s.server.addr.monitor, path)
}

func (s *consoleSite) login(credentials string) (*http.Client, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Jar: jar, Timeout: time.Minute}
	_, err = successfulBody(client.Post(s.url("login"), "application/json", strings.NewReader(credentials)))
	return client, err
}

func successfulBody(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.300s", response.Request.URL, response.Status, body)
	}
	return body, err
}

// addStreams adds streams in memory. In a cluster, the first one waits for a meta leader.
func (s *consoleSite) addStreams() error {
	add := func(i int) error { return s.createStream(fmt.Sprintf("S%06d", i), `"storage":"memory"`) }
	deadline := time.Now().Add(time.Minute)
	for err := add(0); err != nil; err = add(0) {
		if time.Now().After(deadline) || pause(s.ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
	return s.inParallel(s.size, add)
}

// addMessages fills one stream on 100 subjects, and spreads 25 messages on another over it.
func (s *consoleSite) addMessages() error {
	if err := s.createStream("LARGE", `"subjects":["large.*"]`); err != nil {
		return err
	}
	var subjects [100]string
	for i := range subjects {
		subjects[i] = fmt.Sprint("large.", i)
	}
	err := s.publish(s.size, 32, func(i int) string {
		if i%max(s.size/25, 1) == 0 {
			return "large.rare"
		}
		return subjects[i%len(subjects)]
	})
	if err != nil {
		return err
	}
	stream, err := s.js.Stream(s.ctx, "LARGE")
	if err != nil {
		return err
	}
	m, err := stream.GetMsg(s.ctx, uint64(s.size/2))
	if err == nil {
		s.middle = m.Time
	}
	return err
}

// timePage repeats a request for a while, and returns its median time in milliseconds. A page must have rows.
func (s *consoleSite) timePage(page consolePage, window time.Duration) (float64, error) {
	client, url := s.user, s.url(page.path(s))
	if page.system {
		client = s.system
	}
	var times []float64
	for end := time.Now().Add(window); len(times) == 0 || time.Now().Before(end); {
		began := time.Now()
		body, err := successfulBody(client.Get(url))
		if err != nil {
			return 0, err
		}
		times = append(times, time.Since(began).Seconds()*1000)
		if !bytes.Contains(body, []byte(`"rows":[{`)) || bytes.Contains(body, []byte(`"error":`)) {
			return 0, fmt.Errorf("%s: no rows, or an error, in %.300s", url, body)
		}
	}
	return median(times), s.ctx.Err()
}
