package differential

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

var timeout = flag.Duration("wait", server.Patience, "how long to wait for a response, or for the servers to agree")

// config is the configuration of every server. Each user has the name of its account.
const config = `
server_name: one
jetstream { store_dir: data, max_memory_store: 64MB, max_file_store: 256MB }
system_account: SYS
accounts {
  OPEN {
    users: [{user: OPEN, password: secret}]
    jetstream: enabled
    exports: [{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}]
  }
  LIMITED {
    users: [{user: LIMITED, password: secret}]
    jetstream {
      max_streams: 3, max_consumers: 2, max_ack_pending: 5
      max_memory: 1500, max_file: 3000, memory_max_stream_bytes: 1000, disk_max_stream_bytes: 2000
    }
  }
  IMPORTER {
    users: [{user: IMPORTER, password: secret}]
    imports: [
      {service: {account: OPEN, subject: "$JS.API.>"}, to: "OPEN.API.>"}
      {service: {account: OPEN, subject: "$JS.ACK.>"}}
    ]
  }
  PLAIN { users: [{user: PLAIN, password: secret}] }
  SYS { users: [{user: SYS, password: secret}] }
}
`

// configImportingSubjects returns config with imports for the subjects of all streams too.
func configImportingSubjects() string {
	var exports, imports strings.Builder
	for _, stream := range append([]string{scratch}, streamNames...) {
		fmt.Fprintf(&exports, `{service: "%s.>", response_type: stream}, `, prefix(stream))
		fmt.Fprintf(&imports, `{service: {account: OPEN, subject: "%s.>"}}, `, prefix(stream))
	}
	text := strings.Replace(config, "exports: [", "exports: ["+exports.String(), 1)
	return strings.Replace(text, "imports: [", "imports: ["+imports.String(), 1)
}

// A target is one server process with its connections.
type target struct {
	name      string
	program   string
	pipelined bool // the requests of a step share one write
	server    *server.Server
	clients   map[string]*client // by user
	observed  map[string]int     // how often each unasked message has come since the start
}

// A run sends the same steps to nats-server and to two Trellis servers. One Trellis gets the requests of each step
// pipelined; the other two servers get each request after the response to the one before.
type run struct {
	t       *testing.T
	account string    // whose state is compared after each step
	targets []*target // nats-server is the first
	history []string  // the steps so far
	state   state
	repeat  string // the flags that repeat the run, if not its test's name
	// importsSubjects says that messages can pass the import too. A migration would ask who else publishes there.
	importsSubjects bool
	// tolerates accepts further differences besides the intended ones. It may be nil.
	tolerates func(difference) bool
}

func newRun(t *testing.T, account string) *run {
	r := &run{t: t, account: account, importsSubjects: true, targets: []*target{
		{name: "nats-server", program: referenceBinary},
		{name: "Trellis", program: server.Binary(t)},
		{name: "Trellis, pipelined", program: server.Binary(t), pipelined: true},
	}}
	r.startAll()
	return r
}

func (r *run) startAll() {
	r.t.Cleanup(r.disconnect)
	for _, target := range r.targets {
		r.start(target, r.t.TempDir())
	}
}

func (r *run) start(target *target, dir string) {
	options := server.Options{Program: target.program, Config: config, Dir: dir}
	if r.importsSubjects {
		options.Config = configImportingSubjects()
	}
	target.server = server.Start(r.t, options)
	r.connectTo(target)
}

func (r *run) connectTo(target *target) {
	target.clients, target.observed = make(map[string]*client), make(map[string]int)
	for _, subject := range observedSubjects {
		r.check(target, r.client(target, r.account).observe(subject))
	}
}

func (r *run) client(target *target, user string) *client {
	if target.clients[user] == nil {
		c, err := dial(target.server.Addr(), user)
		r.check(target, err)
		target.clients[user] = c
	}
	return target.clients[user]
}

func (r *run) disconnect() {
	for _, target := range r.targets {
		for _, c := range target.clients {
			c.conn.Close()
		}
	}
}

// restart stops the servers and starts them on their data. Trellis may be killed instead, because it must not lose
// anything that it has acknowledged.
func (r *run) restart(kill bool) {
	r.restartProcesses(kill)
	r.converge()
	r.refreshConsumers()
}

func (r *run) restartProcesses(kill bool) {
	r.record("restart (Trellis is killed: %t)", kill)
	r.disconnect()
	for _, target := range r.targets {
		if kill && target.program != referenceBinary {
			target.server.Kill()
		} else {
			target.server.Stop()
		}
		r.start(target, target.server.Path(""))
	}
	r.state.restarts++
	r.state.streams = nil // so that all messages are compared again
}

// refreshConsumers sends each consumer an update that changes nothing, and ignores the response. nats-server answers
// the first update after a start with the consumer as it was at the start.
func (r *run) refreshConsumers() {
	for name, s := range r.state.streams {
		for _, c := range s.consumers {
			body := object{"stream_name": name, "config": c.config}
			for _, target := range r.targets {
				r.exchange(target, r.account, api("consumer update", "CONSUMER.CREATE."+name+"."+c.Name, body))
			}
		}
	}
	r.converge()
}

// change sends requests once, compares the responses, and waits until the servers are in the same state. It returns
// the responses of nats-server.
func (r *run) change(user string, requests ...request) []any {
	responses := r.send(user, requests...)
	r.converge()
	return responses
}

// send is change without the wait.
func (r *run) send(user string, requests ...request) []any {
	r.recordRequests(user, requests)
	responses, err := r.compare(user, requests)
	if err != nil {
		r.fail(err)
	}
	return responses
}

// read sends requests that change nothing, and compares the responses.
func (r *run) read(user string, requests ...request) []any {
	r.recordRequests(user+" reads", requests)
	return r.agree(user, requests...)
}

// agree repeats requests that change nothing until the responses are the same.
func (r *run) agree(user string, requests ...request) (responses []any) {
	r.eventually(func() (err error) {
		responses, err = r.compare(user, requests)
		return err
	})
	return responses
}

// eventually polls until a condition returns no error. It fails with the last error at the timeout.
func (r *run) eventually(condition func() error) {
	deadline := time.Now().Add(*timeout)
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		late := time.Now().After(deadline)
		err := condition()
		if err == nil {
			return
		}
		if late {
			r.fail(err)
		}
		time.Sleep(pause)
	}
}

// compare sends requests to every server. It returns the responses of nats-server, and the unlisted differences.
func (r *run) compare(user string, requests []request) ([]any, error) {
	responses := make([][]any, len(r.targets))
	for i, target := range r.targets {
		responses[i] = r.exchange(target, user, requests...)
	}
	for i, request := range requests {
		if err := r.differences(request, func(target int) any { return responses[target][i] }); err != nil {
			return nil, err
		}
	}
	return responses[0], nil
}

// differences compares the response of each Trellis with that of nats-server.
func (r *run) differences(to request, response func(target int) any) error {
	for i := 1; i < len(r.targets); i++ {
		var report []error
		for _, d := range r.unlisted(to.operation, pair[any]{response(i), response(0)}) {
			report = append(report, errors.New(d.String()))
		}
		if len(report) > 0 {
			return fmt.Errorf("%w\nrequest: %s\n%s: %s\nnats-server: %s", errors.Join(report...), to,
				r.targets[i].name, encode(response(i)), encode(response(0)))
		}
	}
	return nil
}

func (r *run) unlisted(operation string, responses pair[any]) []difference {
	return slices.DeleteFunc(unlisted(operation, responses, &r.state), func(d difference) bool {
		return r.tolerates != nil && r.tolerates(d)
	})
}

// exchange returns the normalized responses of one server.
func (r *run) exchange(target *target, user string, requests ...request) []any {
	if target.program == referenceBinary {
		requests = withTimesInRange(requests)
	}
	messages, err := r.client(target, user).exchange(requests, target.pipelined)
	r.check(target, err)
	responses := make([]any, len(requests))
	for i, request := range requests {
		responses[i] = normalizeResponse(request, messages[i])
	}
	return responses
}

func (r *run) record(format string, args ...any) {
	r.history = append(r.history, fmt.Sprintf("%3d  ", len(r.history)+1)+fmt.Sprintf(format, args...))
}

func (r *run) recordRequests(user string, requests []request) {
	lines := make([]string, len(requests))
	for i, request := range requests {
		lines[i] = request.String()
	}
	r.record("%s: %s", user, strings.Join(lines, "\n       + "+user+": "))
}

func (r *run) check(target *target, err error) {
	if err != nil {
		r.fail(fmt.Errorf("%s: %w", target.name, err))
	}
}

// fail ends the test with the steps so far and the command that repeats them.
func (r *run) fail(err error) {
	command := "go test -C test/compat/differential " + cmp.Or(r.repeat, fmt.Sprintf("-run '^%s$'", r.t.Name()))
	r.t.Fatalf("steps:\n%s\nafter the last step: %v\nrepeat with: %s", strings.Join(r.history, "\n"), err, command)
}
