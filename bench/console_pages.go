package main

import (
	"fmt"
	"net/url"
	"slices"
	"time"
)

// A consolePage is one request of the console.
type consolePage struct {
	name   string
	path   func(s *consoleSite) string
	system bool   // it needs the system account
	want   string // a part of the response; by default the start of a row
}

func fixedPath(path string) func(*consoleSite) string {
	return func(*consoleSite) string { return path }
}

func lastPageOf(path string) func(*consoleSite) string {
	return func(s *consoleSite) string { return fmt.Sprintf("%s?offset=%d", path, max(s.size-50, 0)) }
}

// commonPages are measured in every state. stream has messages and the consumer C.
func commonPages(stream string) []consolePage {
	of := func(path string) func(*consoleSite) string { return fixedPath(path + "stream=" + stream) }
	return []consolePage{
		{name: "first page of an account", path: fixedPath("streams")},
		{name: "key-value buckets", path: fixedPath("streams?kind=kv")},
		{name: "one stream", path: of("stream?"), want: stream},
		{name: "newest", path: of("messages?")},
		{name: "one message", path: of("message?seq=50&"), want: `"seq":50`},
		{name: "keys", path: fixedPath("keys?bucket=" + stream[len("KV_"):])},
		{name: "consumers", path: of("consumers?")},
		{name: "one consumer", path: of("consumer?consumer=C&"), want: `"num_pending"`},
		{name: "pending messages", path: of("unacked?consumer=C&")},
		{name: "servers", path: fixedPath("cluster/servers"), system: true},
		{name: "first page of all accounts", path: fixedPath("cluster/streams"), system: true},
		{name: "all connections", path: fixedPath("cluster/connections"), system: true},
		{name: "transforms", path: fixedPath("transforms"), system: true},
		{name: "one transform", path: fixedPath("transform?name=check"), system: true, want: `"verdicts"`},
		{name: "without a login, overview", path: fixedPath("/varz"), want: `"reserved_memory"`},
		{name: "without a login, stores", path: fixedPath("/storez"), want: `"stores"`},
		{name: "without a login, plugins", path: fixedPath("/pluginz"), want: `"plugins"`},
		{name: "without a login, streams", path: fixedPath("/streamz?limit=25&sort=bytes"), want: `"first_seq"`},
		{name: "without a login, search", path: fixedPath("/streamz?search=" + stream), want: `"first_seq"`},
		{name: "without a login, consumers", path: fixedPath("/consumerz?sort=pending"), want: `"total"`},
	}
}

func streamPages() []consolePage {
	return slices.Concat(commonPages("KV_S000000"), []consolePage{
		{name: "last page of an account", path: lastPageOf("streams")},
		{name: "search in an account, one match", path: fixedPath("streams?search=s000000")},
		{name: "search in an account, all match", path: fixedPath("streams?search=s0")},
		{name: "object buckets", path: fixedPath("streams?kind=objects")},
		{name: "last page of all accounts", path: lastPageOf("cluster/streams"), system: true},
		{name: "search in all accounts, one match", path: fixedPath("cluster/streams?search=s000000"), system: true},
		{name: "search in all accounts, all match", path: fixedPath("cluster/streams?search=s0"), system: true},
	})
}

func messagePages() []consolePage {
	const messages = "messages?stream=KV_LARGE&"
	return slices.Concat(commonPages("KV_LARGE"), []consolePage{
		{name: "oldest", path: fixedPath(messages + "order=oldest")},
		{name: "by sequence", path: func(s *consoleSite) string { return fmt.Sprint(messages, "seq=", s.size/2) }},
		{name: "by time", path: func(s *consoleSite) string {
			return messages + "time=" + url.QueryEscape(s.middle.Format(time.RFC3339Nano))
		}},
		{name: "one of 100 subjects", path: fixedPath(messages + "subject=$KV.LARGE.7")},
		{name: "a subject with 25 messages", path: fixedPath(messages + "subject=$KV.LARGE.rare")},
		{name: "a subject with none", path: fixedPath(messages + "subject=$KV.LARGE.none"), want: `"rows":[]`},
		{name: "by expression", path: fixedPath(messages + "filter=" + url.QueryEscape(`subject.endsWith("7")`))},
	})
}
