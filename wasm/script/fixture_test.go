//go:build !slim

package script

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/transform"
)

// opened is a script that is open as a transformer.
type opened struct {
	transform.Transformer
	tb     testing.TB
	host   *conformance.Host
	status func() artefact.Status
}

func writeScript(tb testing.TB, source string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "main.ts")
	if err := os.WriteFile(path, []byte(source), 0o644); err != nil {
		tb.Fatal(err)
	}
	return path
}

// tryOpen opens the script at path. beside holds the runtime's settings, and config the driver's, both as JSON.
func tryOpen(tb testing.TB, path, beside, config string) (*opened, error) {
	tb.Helper()
	return tryOpenIn(context.Background(), tb, path, beside, config)
}

func tryOpenIn(ctx context.Context, tb testing.TB, path, beside, config string) (*opened, error) {
	tb.Helper()
	settings, err := conformance.Settings(tb, Runtime{}.Options(), beside)
	if err != nil {
		tb.Fatal(err)
	}
	p, err := Runtime{}.Load(ctx, &artefact.Artefact{Location: path, Settings: settings, Cache: codeCache(tb)})
	if err != nil {
		return nil, err
	}
	settings, err = conformance.Settings(tb, p.Transform.Describe().Options, config)
	if err != nil {
		tb.Fatal(err)
	}
	o := &opened{tb: tb, host: new(conformance.Host), status: p.Status}
	o.Transformer, err = p.Transform.Open(ctx, settings, o.host)
	if err != nil {
		return nil, err
	}
	tb.Cleanup(func() {
		if err := o.Close(context.Background()); err != nil {
			tb.Error(err)
		}
	})
	return o, nil
}

func open(tb testing.TB, source, beside string) *opened {
	tb.Helper()
	o, err := tryOpen(tb, writeScript(tb, source), beside, `{"Level": 3, "names": ["a"]}`)
	if err != nil {
		tb.Fatal(err)
	}
	return o
}

// evaluator runs the body of a function that the payload holds. Most tests use it, and so share one bundle.
const evaluator = `export default (msg, ctx) => new Function("msg", "ctx", msg.text())(msg, ctx);`

func text(payload string) transform.Message {
	return transform.Message{Subject: []byte("in"), Payload: []byte(payload)}
}

// run transforms a batch of the account A, and describes each result in one line.
func (o *opened) run(messages ...transform.Message) []string { return o.runIn("A", messages...) }

func (o *opened) runIn(account string, messages ...transform.Message) []string {
	o.tb.Helper()
	batch := &transform.Batch{Hook: transform.OnPublish, Account: account, Connection: "MQTT", Messages: messages}
	batch.Publisher = &transform.Identity{User: "ann", Account: account, Tags: []string{"x", "y"}, Address: "10.0.0.1"}
	var answer transform.Answer
	err := o.Transform(context.Background(), batch, &answer)
	if answer.Answered() != len(messages) {
		o.tb.Fatalf("%d results for %d messages: %v", answer.Answered(), len(messages), err)
	}
	var results []string
	for i := range messages {
		r := answer.Result(i, 0)
		switch r.Verdict {
		case transform.Unanswered:
			cause := err.(interface{ ErrorOf(int) error }).ErrorOf(i)
			results = append(results, fmt.Sprintf("failed (%s): %v", r.Reason(), cause))
		case transform.Rejected:
			results = append(results, "rejected: "+string(r.Reason()))
		case transform.Replaced:
			results = append(results, replacements(r))
		default:
			results = append(results, r.Verdict.String())
		}
	}
	return results
}

// replacements lists the changed parts of each message.
func replacements(r transform.Result) string {
	var all []string
	for n := range r.Messages {
		m := r.Message(n, transform.Message{})
		var changed []string
		for i, part := range [][]byte{m.Subject, m.Reply, m.Header, m.Payload} {
			if name := transform.Parts(1 << i); r.Changes(n)&name != 0 {
				changed = append(changed, fmt.Sprintf("%s=%s", name, part))
			}
		}
		all = append(all, strings.Join(changed, " "))
	}
	return strings.Join(all, " | ")
}

// expect fails unless the results are as wanted. A wanted result that ends with "..." is a prefix.
func expect(tb testing.TB, got []string, want ...string) {
	tb.Helper()
	for i := range want {
		prefix, isPrefix := strings.CutSuffix(want[i], "...")
		if got[i] != want[i] && !(isPrefix && strings.HasPrefix(got[i], prefix)) {
			tb.Errorf("result %d is %.300q, want %.300q", i, got[i], want[i])
		}
	}
}

// expectFailure fails unless a result is a failure whose text contains cause.
func expectFailure(tb testing.TB, got, cause string) {
	tb.Helper()
	if !strings.HasPrefix(got, "failed") || !strings.Contains(got, cause) {
		tb.Errorf("got %.300q, want a failure with %q", got, cause)
	}
}

// codeCache returns the folder that keeps the compiled interpreter between test processes.
func codeCache(tb testing.TB) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return tb.TempDir()
	}
	return filepath.Join(dir, "trellis-test")
}
