//go:build integration

package streams

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// provokedElsewhere maps errors that need a different server to the checklist line or test that covers them.
var provokedElsewhere = map[int]string{
	10023: "05 #24", 10120: "05 #27", 10194: "05 #138", 10195: "TestOfflineConsumers of plugins/jetstream",
	10169: "05 #103", 10170: "05 #103", 10172: "05 #103",
	10189: "05 #108", 10190: "05 #108", 10191: "05 #108", 10192: "05 #108",
	10203: "05 #108", 10212: "05 #108", 10223: "05 #108",
}

const errorsConfig = `server_name: n1
jetstream { store_dir: data, limits { max_ack_pending: 100, max_request_batch: 10, batch { max_inflight_per_stream: 2 } } }
accounts {
  A { jetstream: enabled, users: [{user: ann, password: p}] }
  FEW { jetstream { max_streams: 1, max_file: 1000, max_mem: 10, disk_max_stream_bytes: 100 }, users: [{user: few, password: p}] }
  SIZED { jetstream { max_bytes_required: true }, users: [{user: sized, password: p}] }
  NONE { users: [{user: none, password: p}] }
}
no_auth_user: ann`

// The streams that errors are provoked with.
var errorsStreams = map[string]string{
	"S": `"subjects":["s.>"]`, "W": `"subjects":["w.>"],"retention":"workqueue"`, "SMALL": `"max_msg_size":10,"max_msgs":1,"discard":"new"`,
	"MEM": `"storage":"memory"`, "DENY": `"deny_purge":true,"deny_delete":true`, "M": `"mirror":{"name":"S"}`,
	"ONE": `"subjects":["one"],"max_consumers":1,"consumer_limits":{"inactive_threshold":1000000000000}`,
	"B":   `"subjects":["b.*"],"allow_atomic":true,"allow_batched":true`,
}

// errorOf is a request that ends with an error.
type errorOf struct {
	code          int
	subject, body string
}

var requestErrors = []errorOf{
	{10003, "STREAM.MSG.GET.S", ""},
	{10010, "STREAM.LEADER.STEPDOWN.S", ""},
	{10014, "CONSUMER.INFO.S.nope", ""},
	{10015, "STREAM.SNAPSHOT.S", `{"deliver_subject":"a.*"}`},
	{10017, "CONSUMER.DURABLE.CREATE.S.x", `{"stream_name":"S","config":{"durable_name":"y"}}`},
	{10018, "CONSUMER.DURABLE.CREATE.S.x", `{"stream_name":"S","config":{}}`},
	{10020, "CONSUMER.CREATE.S", `{"stream_name":"S","config":{"durable_name":"y"}}`},
	{10025, "STREAM.CREATE.S", "{"},
	{10037, "STREAM.MSG.GET.S", `{"seq":99999}`},
	{10038, "STREAM.DELETE.S", `{"x":1}`},
	{10043, "STREAM.MSG.DELETE.MEM", `{"seq":99999}`},
	{10055, "STREAM.UPDATE.M", `{"name":"M","mirror":{"name":"W"}}`},
	{10056, "STREAM.CREATE.X", `{"name":"Y"}`},
	{10057, "STREAM.MSG.DELETE.DENY", `{"seq":1}`},
	{10058, "STREAM.CREATE.S", `{"name":"S","subjects":["other"]}`},
	{10059, "STREAM.INFO.NOPE", ""},
	{10110, "STREAM.PURGE.DENY", ""},
	{10127, "CONSUMER.CREATE.S.a/b", `{"stream_name":"S","config":{}}`},
	{10128, "STREAM.CREATE.a/b", `{"name":"a/b"}`},
	{10130, "STREAM.RESTORE.S", `{"config":{"name":"S"},"state":{"messages":1}}`},
	{10131, "CONSUMER.CREATE.S.x.s.a", `{"stream_name":"S","config":{"filter_subject":"s.b"}}`},
	{10137, "CONSUMER.CREATE.S.x.s.a", `{"stream_name":"S","config":{"filter_subjects":["s.a"]}}`},
	{10149, "CONSUMER.CREATE.S.x", `{"stream_name":"S","action":"update","config":{}}`},
	{10157, "STREAM.CREATE.X", `{"name":"X","max_msgs":-5,"pedantic":true}`},
	{10204, "CONSUMER.RESET.S.NEWEST", `{"seq":1}`},
}

// streamErrors are what stream X is refused for.
var streamErrors = []errorOf{
	{code: 10021, body: `"sources":[{"name":"S","external":{"api":"$JS.API"}}]`},
	{code: 10022, body: `"sources":[{"name":"S"},{"name":"T","external":{"api":"far","deliver":"s"}}]`},
	{code: 10024, body: `"sources":[{"name":"T","external":{"api":"far","deliver":"a.*"}}]`},
	{code: 10030, body: `"max_msg_size":5,"mirror":{"name":"SMALL"}`},
	{code: 10031, body: `"mirror":{"name":"S"},"sources":[{"name":"W"}]`},
	{code: 10034, body: `"mirror":{"name":"S"},"subjects":["x"]`},
	{code: 10046, body: `"max_msg_size":5,"sources":[{"name":"SMALL"}]`},
	{code: 10049, body: `"mirror":{"name":"S","filter_subject":"a..b"}`},
	{code: 10052, body: `"max_age":-1`},
	{code: 10065, body: `"subjects":["s.a"]`},
	{code: 10074, body: `"num_replicas":3`},
	{code: 10133, body: `"num_replicas":-1`},
	{code: 10140, body: `"sources":[{"name":"S"},{"name":"S"}]`},
	{code: 10141, body: `"sources":[{"name":"a.b"}]`},
	{code: 10142, body: `"mirror":{"name":"a.b"}`},
	{code: 10143, body: `"mirror":{"name":"S"},"first_seq":5`},
	{code: 10144, body: `"sources":[{"name":"S","filter_subject":"a","subject_transforms":[{"src":"a","dest":"b"}]}]`},
	{code: 10145, body: `"sources":[{"name":"S","subject_transforms":[{"src":"a..b","dest":"b"}]}]`},
	{code: 10146, body: `"sources":[{"name":"S","subject_transforms":[{"src":"a.*","dest":"b.$2"}]}]`},
	{code: 10147, body: `"sources":[{"name":"S","subject_transforms":[{"src":"a.*","dest":"b.$1"},{"src":"a.>","dest":"b.>"}]}]`},
	{code: 10150, body: `"mirror":{"name":"S","filter_subject":"a","subject_transforms":[{"src":"a","dest":"b"}]}`},
	{code: 10151, body: `"mirror":{"name":"S","subject_transforms":[{"src":"a..b","dest":"b"}]}`},
	{code: 10152, body: `"mirror":{"name":"S","subject_transforms":[{"src":"a.*","dest":"b.$1"},{"src":"*.a","dest":"c.$1"}]}`},
	{code: 10154, body: `"mirror":{"name":"S","subject_transforms":[{"src":"a.*","dest":"b.$2"}]}`},
	{code: 10155, body: `"subject_transform":{"src":"a..b","dest":"b"}`},
	{code: 10156, body: `"subject_transform":{"src":"a.*","dest":"b.$2"}`},
	{code: 10173, body: `"mirror":{"name":"S"},"allow_msg_counter":true`},
	{code: 10186, body: `"mirror":{"name":"S"},"allow_msg_schedules":true`},
	{code: 10187, body: `"sources":[{"name":"S"}],"allow_msg_schedules":true`},
	{code: 10198, body: `"mirror":{"name":"S"},"allow_atomic":true`},
	{code: 10209, body: `"mirror":{"name":"S"},"allow_batched":true`},
	{code: 10213, body: `"mirror":{"name":"S","consumer":{"name":"a.b","deliver_subject":"d"}}`},
	{code: 10215, body: `"sources":[{"name":"S","consumer":{"name":"a.b","deliver_subject":"d"}}]`},
	{code: 10216, body: `"sources":[{"name":"S","consumer":{"name":"a","deliver_subject":"d"}},{"name":"S","consumer":{"name":"a","deliver_subject":"d"},"subject_transforms":[{"src":"a","dest":"b"}]}]`},
}

// consumerErrors are what a consumer of the stream that is named is refused for.
var consumerErrors = []errorOf{
	{10012, "S.NEWEST", `"deliver_policy":"all"`},
	{10026, "ONE.second", ``},
	{10079, "S.x", `"deliver_subject":"a.*"`},
	{10080, "S.x", `"deliver_subject":"d","max_waiting":5`},
	{10081, "S.x", `"deliver_subject":"s.a"`},
	{10082, "S.x", `"deliver_subject":"d","max_ack_pending":5`},
	{10083, "S.x", `"deliver_subject":"d","idle_heartbeat":5`},
	{10084, "W.x", `"ack_policy":"none"`},
	{10086, "S.x", `"rate_limit_bps":5`},
	{10088, "S.x", `"idle_heartbeat":1000000000`},
	{10089, "S.x", `"flow_control":true`},
	{10090, "S.x", `"direct":true`},
	{10091, "S.x", `"direct":true,"durable_name":"x","deliver_subject":"d"`},
	{10094, "S.x", `"opt_start_seq":5`},
	{10095, "S.x", `"sample_freq":"x"`},
	{10098, "W.x", `"ack_policy":"none","deliver_subject":"d"`},
	{10099, "W.x", `"ack_policy":"explicit"`},
	{10100, "W.x", `"ack_policy":"explicit","filter_subject":"w.a"`},
	{10101, "W.x", `"ack_policy":"explicit","filter_subject":"w.b","deliver_policy":"new"`},
	{10102, "S." + long("n", 256), `"durable_name":"` + long("n", 256) + `"`},
	{10107, "S.x", `"description":"` + long("d", 4097) + `"`},
	{10108, "S.x", `"deliver_subject":"d","flow_control":true`},
	{10112, "S.x", `"deliver_subject":"a..b"`},
	{10115, "S.x", `"max_expires":5`},
	{10116, "S.x", `"ack_policy":"explicit","max_deliver":1,"backoff":[1000000000,2000000000]`},
	{10121, "S.x", `"ack_policy":"explicit","max_ack_pending":101`},
	{10125, "S.x", `"max_batch":11`},
	{10135, "S.x", `"metadata":{"a":"` + long("m", 128<<10) + `"}`},
	{10136, "S.x", `"filter_subject":"s.a","filter_subjects":["s.b"]`},
	{10138, "S.x", `"filter_subjects":["s.a","s.*"]`},
	{10139, "S.x", `"filter_subjects":["s.a",""]`},
	{10153, "ONE.x", `"inactive_threshold":2000000000000`},
	{10159, "S.x", `"priority_policy":"overflow"`},
	{10161, "S.x", `"priority_policy":"overflow","priority_groups":[""]`},
	{10162, "S.x", `"priority_policy":"overflow","priority_groups":["a b"]`},
	{10178, "S.x", `"priority_policy":"overflow","priority_groups":["a"],"deliver_subject":"d"`},
	{10183, "S.x", `"ack_policy":"explicit","ack_wait":-5`},
	{10184, "S.x", `"ack_policy":"explicit","backoff":[-5]`},
	{10196, "S.x", `"priority_groups":["a"]`},
	{10197, "S.x", `"priority_timeout":1000000000`},
	{10218, "S.x", `"ack_policy":"flow_control"`},
	{10220, "S.x", `"ack_policy":"flow_control","deliver_subject":"d","max_ack_pending":-1`},
	{10221, "S.x", `"ack_policy":"flow_control","deliver_subject":"d","max_ack_pending":5,"ack_wait":5`},
	{10222, "S.x", `"ack_policy":"flow_control","deliver_subject":"d","max_ack_pending":5,"max_deliver":5`},
}

func long(letter string, n int) string { return strings.Repeat(letter, n) }

// publishErrors are what a message is refused for; the body is its headers.
var publishErrors = []errorOf{
	{10054, "SMALL", "A: 0123456789"},
	{10060, "s.a", "Nats-Expected-Stream: X"},
	{10070, "s.a", "Nats-Expected-Last-Msg-Id: x"},
	{10071, "s.a", "Nats-Expected-Last-Sequence: 999"},
	{10077, "SMALL", ""},
	{10097, "s.a", "A: " + long("h", 65<<10)},
	{10109, "SEALED", ""},
	{10111, "s.a", "Nats-Rollup: all"},
	{10165, "TTL", "Nats-TTL: x"},
	{10166, "s.a", "Nats-TTL: 5"},
	{10168, "s.a", "Nats-Incr: 5"},
	{10171, "s.a", "Nats-Incr: x"},
	{10174, "s.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1"},
	{10175, "b.a", "Nats-Batch-Id: a"},
	{10176, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 2"},
	{10177, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1\nNats-Batch-Commit: 1\nNats-Expected-Last-Msg-Id: x"},
	{10179, "b.a", "Nats-Batch-Sequence: 1\nNats-Batch-Id: " + long("i", 65)},
	{10185, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1\nNats-Required-Api-Level: 99"},
	{10188, "s.a", "Nats-Schedule: @at x"},
	{10193, "s.a", "Nats-Expected-Last-Subject-Sequence-Subject: s.b"},
	{10199, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1001"},
	{10200, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1\nNats-Batch-Commit: x"},
	{10201, "b.a", "Nats-Batch-Id: a\nNats-Batch-Sequence: 1\nNats-Batch-Commit: 1\nNats-Msg-Id: known"},
	{10227, "s.a", "Nats-Stream-Source: x"},
}

// Every error of the API that one server can answer is provoked; README.md says why the
// others are not.
func TestErrorCodes(t *testing.T) {
	t.Parallel()
	s, c := start(t, errorsConfig)
	known := make(map[int]string)
	maps.Copy(known, provokedElsewhere)
	expect := func(e errorOf, d document) {
		t.Helper()
		known[e.code] = "this test"
		if d.get("error/err_code") != fmt.Sprint(e.code) {
			t.Errorf("%d: %.100s %.300s: %.300s", e.code, e.subject, e.body, d.text)
		}
	}
	c.prepareErrors()
	for _, e := range requestErrors {
		expect(e, c.call(e.subject, e.body))
	}
	for _, e := range streamErrors {
		expect(e, c.call("STREAM.CREATE.X", `{"name":"X",`+e.body+`}`))
	}
	for _, e := range consumerErrors {
		stream, _, _ := strings.Cut(e.subject, ".")
		expect(e, c.call("CONSUMER.CREATE."+e.subject, `{"stream_name":"`+stream+`","config":{`+e.body+`}}`))
	}
	for _, e := range publishErrors {
		var headers []string
		if e.body != "" {
			headers = strings.Split(e.body, "\n")
		}
		expect(e, c.publish(e.subject, "", headers...))
	}
	few, sized, none := connect(t, s, "few:p"), connect(t, s, "sized:p"), connect(t, s, "none:p")
	expect(errorOf{code: 10028}, few.call("STREAM.CREATE.X", `{"name":"X","storage":"memory","max_bytes":11}`))
	expect(errorOf{code: 10047}, few.call("STREAM.CREATE.X", `{"name":"X","max_bytes":1001}`))
	expect(errorOf{code: 10122}, few.call("STREAM.CREATE.X", `{"name":"X","max_bytes":101}`))
	few.create("X", `"storage":"memory"`)
	expect(errorOf{code: 10002}, few.publish("X", "0123456789"))
	expect(errorOf{code: 10027}, few.call("STREAM.CREATE.Y", `{"name":"Y"}`))
	expect(errorOf{code: 10113}, sized.call("STREAM.CREATE.X", `{"name":"X"}`))
	expect(errorOf{code: 10039}, none.call("INFO", ""))
	c.provokeOthers(expect)
	judgeErrors(t, known)
}

// prepareErrors makes what the errors are provoked with.
func (c *client) prepareErrors() {
	c.Helper()
	for _, name := range []string{"S", "W", "SMALL", "MEM", "DENY", "M", "ONE", "B"} {
		c.create(name, errorsStreams[name])
	}
	c.create("SEALED", "")
	c.done("STREAM.UPDATE.SEALED", `{"name":"SEALED","sealed":true}`)
	c.create("TTL", `"allow_msg_ttl":true`)
	c.stored("SMALL", "")
	c.stored("b.a", "", "Nats-Msg-Id: known")
	for place, config := range map[string]string{
		"S.NEWEST": `"deliver_policy":"new"`, "ONE.first": `"description":"d"`, "W.all": `"ack_policy":"explicit","filter_subject":"w.a"`, "S.PUSH": `"deliver_subject":"here"`,
		"S.GROUP": `"priority_policy":"overflow","priority_groups":["a"],"ack_policy":"explicit"`,
	} {
		stream, _, _ := strings.Cut(place, ".")
		c.done("CONSUMER.CREATE."+place, `{"stream_name":"`+stream+`","config":{"inactive_threshold":1000000000000,`+config+`}}`)
	}
}

// provokeOthers provokes what takes more than one request.
func (c *client) provokeOthers(expect func(errorOf, document)) {
	c.Helper()
	natsgo.Subscribe(c, c.Conn, "here")
	expect(errorOf{code: 10013}, c.call("CONSUMER.CREATE.S.PUSH", `{"stream_name":"S","config":{"deliver_subject":"there"}}`))
	expect(errorOf{code: 10148}, c.call("CONSUMER.CREATE.S.PUSH", `{"stream_name":"S","action":"create","config":{"deliver_subject":"there"}}`))
	expect(errorOf{code: 10069}, c.call("STREAM.UPDATE.S", `{"name":"S","subjects":["s.>"],"consumer_limits":{"inactive_threshold":1000}}`))
	expect(errorOf{code: 10160}, c.call("CONSUMER.UNPIN.S.GROUP", `{"group":"b"}`))
	expect(errorOf{code: 10219}, c.call("CONSUMER.CREATE.S.x",
		`{"stream_name":"S","pedantic":true,"config":{"ack_policy":"flow_control","deliver_subject":"d","max_ack_pending":5,"max_deliver":-1}}`))
	answer := c.exchange("$JS.API.CONSUMER.CREATE.S.d", `{"stream_name":"S","config":{"direct":true,"deliver_subject":"d"}}`, "Nats-Stream-Identity: x")
	expect(errorOf{code: 10225}, document{c.TB, string(answer.Data)})

	inbox := c.done("STREAM.RESTORE.BACK", `{"config":{"name":"BACK"},"state":{"messages":1}}`).get("deliver_subject")
	c.ask(inbox, "garbage")
	expect(errorOf{code: 10062}, document{c.TB, c.ask(inbox, "")})

	c.part("b.a", "first", 1)
	c.part("b.a", "second", 1)
	expect(errorOf{code: 10210}, document{c.TB, c.part("b.a", "third", 1)})
	expect(errorOf{code: 10164}, document{c.TB, c.part("b.a", "first", 2, commit, "Nats-Expected-Last-Sequence: 2")})

	for _, e := range []errorOf{
		{10205, "s.a", "x.5.ok.1.0"}, {10206, "b.a", "x.5.ok.0.0"}, {10207, "b.a", long("i", 65) + ".5.ok.1.0"}, {10208, "b.a", "x.5.ok.2.1"},
		{0, "b.a", "first.5.ok.1.0"}, {0, "b.a", "second.5.ok.1.0"}, {10211, "b.a", "third.5.ok.1.0"},
	} {
		answer := c.answered(e.subject, nats.NewInbox()+"."+e.body+".$FI")
		if e.code != 0 {
			expect(e, answer)
		}
	}
}

// answered publishes a message and returns what comes on its reply subject.
func (c *client) answered(subject, reply string) document {
	c.Helper()
	answers := natsgo.Subscribe(c, c.Conn, reply)
	if err := c.PublishRequest(subject, reply, nil); err != nil {
		c.Fatal(err)
	}
	m, err := answers.NextMsg(natsgo.Patience)
	if err != nil {
		c.Fatalf("%s: %v", reply, err)
	}
	return document{c.TB, string(m.Data)}
}

// unprovoked finds the first cell of a table row that lists error codes.
var unprovoked = regexp.MustCompile(`(?m)^\| (\d{5}(?:, \d{5})*) \|`)

// judgeErrors compares the errors that were provoked with those that are documented as out of reach.
func judgeErrors(t *testing.T, known map[int]string) {
	t.Helper()
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range unprovoked.FindAllStringSubmatch(string(page), -1) {
		for number := range strings.SplitSeq(row[1], ", ") {
			code, _ := strconv.Atoi(number)
			if by := known[code]; by != "" {
				t.Errorf("%d is documented as out of reach, and provoked by %s", code, by)
			}
			known[code] = "documented"
		}
	}
	const first, last = 10002, 10228
	for code := first; code <= last; code++ {
		if known[code] == "" {
			t.Errorf("%d is neither provoked nor documented as out of reach", code)
		}
	}
}
