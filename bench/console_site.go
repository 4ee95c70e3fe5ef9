package main

import (
	"bytes"
	"cmp"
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
transforms: [{name: check, driver: rule, on: publish, subjects: checked, config: {rules: [{drop: true}]}}]
`

// A consoleSite is a server or a cluster, with a client and two sessions on the console of its first server.
type consoleSite struct {
	*site
	servers      int
	stop         func()
	user, system *http.Client
}

func openConsoleSite(ctx context.Context, p program, servers, size int, dir string) (*consoleSite, error) {
	p.open = true
	p.monitor = true
	p.streams = durable.of(p.name)
	p.more = []byte(consoleBlock)
	s := &consoleSite{site: &site{ctx: ctx, size: size}, servers: servers}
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

// url returns that of a path below the console's API, or of a monitoring endpoint if the path is absolute.
func (s *consoleSite) url(path string) string {
	if strings.HasPrefix(path, "/") {
		return fmt.Sprintf("http://%v%s", s.server.addr.monitor, path)
	}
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

// addFirstStream repeats the request until a cluster has a meta leader and all its servers.
func (s *consoleSite) addFirstStream(name, config string) error {
	config += fmt.Sprintf(`,"num_replicas":%d`, s.servers)
	deadline := time.Now().Add(time.Minute)
	for err := s.createStream(name, config); err != nil; err = s.createStream(name, config) {
		if time.Now().After(deadline) || pause(s.ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
	return nil
}

// addStreams adds an object bucket, and key-value buckets in memory, of which one has messages and a consumer.
func (s *consoleSite) addStreams() error {
	if err := s.addFirstStream("OBJ_FILES", `"storage":"memory","subjects":["$O.FILES.>"]`); err != nil {
		return err
	}
	err := s.inParallel(s.size, func(i int) error {
		replicas := 1
		if i%10 == 0 {
			replicas = s.servers
		}
		config := fmt.Sprintf(`"storage":"memory","subjects":["$KV.S%06d.>"],"num_replicas":%d`, i, replicas)
		return s.createStream(fmt.Sprintf("KV_S%06d", i), config)
	})
	if err != nil {
		return err
	}
	if err := s.publish(100, 32, func(i int) string { return fmt.Sprint("$KV.S000000.", i) }); err != nil {
		return err
	}
	return s.addConsumer("KV_S000000", "$KV.S000000.7")
}

// addConsumer adds the consumer C with a filter, and leaves one of its messages unacknowledged.
func (s *consoleSite) addConsumer(stream, filter string) error {
	if err := s.createConsumer(stream, "C", fmt.Sprintf(`"filter_subject":%q`, filter)); err != nil {
		return err
	}
	_, err := s.conn.Request("$JS.API.CONSUMER.MSG.NEXT."+stream+".C", nil, scaleTimeout)
	return err
}

// addMessages fills one stream on 100 subjects, and spreads 25 messages on another over it.
func (s *consoleSite) addMessages() error {
	if err := s.addFirstStream("KV_LARGE", `"subjects":["$KV.LARGE.>"]`); err != nil {
		return err
	}
	var subjects [100]string
	for i := range subjects {
		subjects[i] = fmt.Sprint("$KV.LARGE.", i)
	}
	err := s.publish(s.size, 32, func(i int) string {
		if i%max(s.size/25, 1) == 0 {
			return "$KV.LARGE.rare"
		}
		return subjects[i%len(subjects)]
	})
	if err != nil {
		return err
	}
	if err := s.addConsumer("KV_LARGE", subjects[7]); err != nil {
		return err
	}
	stream, err := s.js.Stream(s.ctx, "KV_LARGE")
	if err != nil {
		return err
	}
	m, err := stream.GetMsg(s.ctx, uint64(s.size/2))
	if err == nil {
		s.middle = m.Time
	}
	return err
}

// timePage repeats a request for a while, and returns its median time in milliseconds.
func (s *consoleSite) timePage(page consolePage, window time.Duration) (float64, error) {
	client, url := s.user, s.url(page.path(s))
	if page.system {
		client = s.system
	}
	want := []byte(cmp.Or(page.want, `"rows":[{`))
	var times []float64
	for end := time.Now().Add(window); len(times) == 0 || time.Now().Before(end); {
		began := time.Now()
		body, err := successfulBody(client.Get(url))
		if err != nil {
			return 0, err
		}
		times = append(times, time.Since(began).Seconds()*1000)
		if !bytes.Contains(body, want) || bytes.Contains(body, []byte(`"error":`)) {
			return 0, fmt.Errorf("%s: no %s, or an error, in %.300s", url, want, body)
		}
	}
	return median(times), s.ctx.Err()
}
