//go:build integration

package deployments

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestScriptsTakeTurnsInMostOfAConfiguredBudget(t *testing.T) {
	t.Parallel()
	app := startSingle(t, jetStream+block+"budgets { max_memory: 16MB }").as("app")
	for _, name := range []string{"a", "b"} {
		request := scriptOn("publish", name)
		request.Name = name
		app.deploy(request, scriptOf(t, `export default m => ({ text: "" + new Uint8Array(+m.text()).length })`))
	}
	for _, name := range []string{"a", "b", "a"} {
		if m := app.pass(name, "12000000"); string(m.Data) != "12000000" {
			t.Fatalf("%s gives %q with %v", name, m.Data, m.Header)
		}
	}
}

func TestHeldMessagesThatFitTheBudgetDelayNoOtherKey(t *testing.T) {
	t.Parallel()
	app := startSingle(t, jetStream+"budgets { max_memory: 1MB }").as("app")
	stream := app.orders(numbered("", 6000)...)
	app.publishAll("orders.other", []string{"other"})
	_, err := stream.CreateConsumer(t.Context(), selecting(0, "order_by", "subject"))
	check(t, err)
	sub := app.pull(0, 2)
	for _, want := range []string{"0", "other"} {
		if m := next(t, sub); string(m.Data) != want {
			t.Fatalf("got %q, want %q", m.Data, want)
		}
	}
}

func TestListOfDeletedSequencesMayFillTheBudget(t *testing.T) {
	t.Parallel()
	const deleted = 21_000
	app := startSingle(t, jetStream+"budgets { max_memory: 1MB }").as("app")
	app.closedCopy(jetstream.StreamConfig{})
	_, err := app.write(1, deleted+2)
	check(t, err)
	stream, err := app.jetStream().Stream(t.Context(), "S")
	check(t, err)
	info, err := stream.Info(t.Context(), jetstream.WithDeletedDetails(true))
	check(t, err)
	if len(info.State.Deleted) != deleted {
		t.Errorf("%d sequences are listed", len(info.State.Deleted))
	}
}

func TestAccountsMapSubjectsUpToTheLimit(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", "")
	mappings := fmt.Sprintf(`OTHER { mappings { "in.*": "out%s" }, `, strings.Repeat(".$1", 65))
	p.options.Config = strings.Replace(p.options.Config, "OTHER { ", mappings, 1)
	p.start()
	other := p.as("other")
	sub := other.subscribe("out.>")
	other.publishAll("in."+strings.Repeat("x", 3000), []string{"too long"})
	other.publishAll("in."+strings.Repeat("x", 1000), []string{"fits"})
	if m := next(t, sub); string(m.Data) != "fits" {
		t.Errorf("got %q with a subject of %d bytes", m.Data, len(m.Subject))
	}
}

func TestStreamsMapSubjectsUpToTheLimit(t *testing.T) {
	t.Parallel()
	js := startSingle(t, jetStream).as("app").jetStream()
	const longest = 1024 + 4*len("S0.a")
	for excess := range 2 {
		name := fmt.Sprint("S", excess)
		destination := strings.Repeat("x", longest+excess-len(".a")) + ".$1"
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: name, Subjects: []string{name + ".*"},
			SubjectTransform: &jetstream.SubjectTransformConfig{Source: name + ".*", Destination: destination},
		})
		check(t, err)
		_, err = js.Publish(t.Context(), name+".a", nil)
		if (err == nil) != (excess == 0) {
			t.Errorf("%d bytes past the limit: %v", excess, err)
		}
	}
}
