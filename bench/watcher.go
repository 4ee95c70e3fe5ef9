package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// watch asks a server for its connections over HTTP, over and over, as soon as the
// answer is there, and counts answers. Times may be nil. It does so on a raw socket:
// an HTTP client's goroutines, and its garbage, would disturb the other agents of
// this process more than the server does.
func watch(addr address, query string, times *recorder) (agent, error) {
	return watchPage(addr, "/connz?"+query, times)
}

// watchPage is watch for any page of the monitor.
func watchPage(addr address, page string, times *recorder) (agent, error) {
	c, err := openRaw(address{AddrPort: addr.monitor})
	if err != nil {
		return nil, fmt.Errorf("watcher: %w", err)
	}
	question := fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: %v\r\n\r\n", page, addr.monitor)
	a := &rawAgent{conn: c, listens: true}
	return a.spawn(func() error { return a.askAgain(question, times) }), nil
}

func (a *rawAgent) askAgain(question []byte, times *recorder) error {
	answers := bufio.NewReaderSize(rawNet{a.conn}, 64<<10)
	for {
		begin := nanotime()
		if err := a.conn.write(question); err != nil {
			return err
		}
		if err := skipAnswer(answers); err != nil {
			return fmt.Errorf("watcher: %w", err)
		}
		if times != nil {
			times.record(nanotime() - begin)
		}
		a.n.Add(1)
	}
}

// skipAnswer reads a page and looks only at its status.
func skipAnswer(from *bufio.Reader) error {
	response, err := http.ReadResponse(from, nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	err = errors.Join(err, response.Body.Close())
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return err
}

// watchedSize is how many connections the watched servers have.
const watchedSize = 10_000

// watched has a watcher ask for all of many idle connections at a time.
func watched(l *load, _ generator) error {
	if err := l.add(gather(l.addr, numbered("bench.idle.%d", watchedSize))); err != nil {
		return err
	}
	query := fmt.Sprintf("limit=%d", watchedSize+1)
	return l.addCounted(watch(l.addr, query, l.latency.recorder()))
}

// lightBeside is light load on a server with many connections, which a watcher
// asks for with the query; an empty one is no watcher.
func lightBeside(query string) func(*load, generator) error {
	return func(l *load, g generator) error {
		if err := l.add(gather(l.addr, numbered("bench.idle.%d", watchedSize))); err != nil {
			return err
		}
		if query != "" {
			if err := l.add(watch(l.addr, query, nil)); err != nil {
				return err
			}
		}
		return light(1, 1_000)(l, g)
	}
}
