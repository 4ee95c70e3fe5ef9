package rollout

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// recordOf returns a record as earlier releases wrote it, with a version for each deployment of a driver. The word
// "-" stands for a removal.
func recordOf(drivers string) *Record {
	r := &Record{ID: "released", Name: "n"}
	for driver := range strings.FieldsSeq(drivers) {
		if driver == "-" {
			r = r.after(api.Change{Action: api.Remove, Time: time.Now().UTC()}, nil)
			continue
		}
		version := &api.Version{Kind: api.Driver, Driver: driver}
		r = r.after(api.Change{Action: api.Deploy, Time: time.Now().UTC(), Version: version}, nil)
	}
	return r
}

// A restored server may get the cluster's records before it has stored the cluster's ID.
func TestNewerBackupStaysUntilTheServerHasJoined(t *testing.T) {
	t.Parallel()
	m := &Manager{Cluster: &Cluster{Meta: new(meta.Cluster)}}
	adopted := recordOf("first")
	removed := adopted.after(api.Change{Action: api.Remove, Time: time.Now().UTC()}, nil)
	for _, cluster := range []meta.ID{{}, {1}} {
		if !m.isFromNewerBackup(&entry{committed: &committed{Record: *removed, Cluster: cluster}}, adopted) {
			t.Errorf("the newer record of cluster %v gives way", cluster)
		}
		if m.isFromNewerBackup(&entry{committed: &committed{Record: *adopted, Cluster: cluster}}, removed) {
			t.Errorf("the older record of cluster %v stays", cluster)
		}
	}
}

func TestRollbackGoesToAVersionThatDiffers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		history  string
		to, want uint64
		refusal  string
	}{
		{history: "good bad bad", want: 1},
		{history: "good good bad bad bad", want: 2},
		{history: "bad good bad", want: 2},
		{history: "good bad bad", to: 1, want: 1},
		{history: "good - bad", want: 1},
		{history: "old good bad - bad - bad", want: 2},
		{history: "bad - bad", refusal: "no earlier version"},
		{history: "bad bad", refusal: "no earlier version"},
		{history: "good bad bad", to: 2, refusal: "version 2 of n is identical to version 3"},
		{history: "bad good bad", to: 1, refusal: "version 1 of n is identical to version 3"},
		{history: "good" + strings.Repeat(" bad", maxHistory), refusal: "has no version 1"},
	} {
		v, err := recordOf(c.history).rollbackTarget(c.to)
		refused := err != nil && c.refusal != "" && strings.Contains(err.Error(), c.refusal)
		if !refused && (err != nil || v.Number != c.want) {
			t.Errorf("%+v: got %+v, %v", c, v, err)
		}
	}
}

func TestVersionsAreIdenticalByCodeAndOptions(t *testing.T) {
	t.Parallel()
	version := func(digest, source, config string) *api.Version {
		options := api.Options{"config": json.RawMessage(config)}
		return &api.Version{Kind: api.WASM, Digest: digest, Source: source, Options: options}
	}
	stored := version("a", "a.wasm", `{"a.\u003e":9007199254740993,"b":1}`)
	for other, want := range map[*api.Version]bool{
		version("a", "b.wasm", `{ "a.>": 9007199254740993, "b": 1 }`): true,
		version("b", "a.wasm", `{"a.>":9007199254740993,"b":1}`):      false,
		version("a", "a.wasm", `{"a.>":9007199254740992,"b":1}`):      false,
		version("a", "a.wasm", `{"b":1,"a.>":9007199254740993}`):      false,
		{Kind: api.WASM, Digest: "a"}:                                 false,
	} {
		if identical(stored, other) != want {
			t.Errorf("%s with %s: want %v", other.Digest, other.Options["config"], want)
		}
	}
}

func TestRecordKeepsTheNewSignaturesOfAnIdenticalDeployment(t *testing.T) {
	t.Parallel()
	change := api.Change{Action: api.Deploy, Version: &api.Version{Kind: api.WASM, Digest: "a"}}
	first := Record{Name: "n"}.after(change, make([]signature.Signature, 1))
	second := first.withSignatures(make([]signature.Signature, 2))
	third := second.withSignatures(nil)
	if len(first.Signatures["a"]) != 1 || len(third.Signatures["a"]) != 2 || len(third.History) != 1 {
		t.Errorf("the first record is %+v, and the last %+v", first, third)
	}
}

func TestIdenticalDeploymentRepeatsNoAlert(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		runtime := new(counted)
		runtime.verdicts.Store(&observe.Verdicts{Failed: minFailures})
		m := openAlone(t, runtime)
		for range 3 {
			deployDriver(t, m, "n", "bad")
			time.Sleep(time.Second)
		}
		if got := runtime.alerts.Load(); got != 1 {
			t.Errorf("there are %d alerts", got)
		}
	})
}

// The version before the repeated one has not been compared, and may reveal more.
func TestRepeatedVersionIsNotRolledBackAutomatically(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		runtime := new(counted)
		runtime.verdicts.Store(&observe.Verdicts{Failed: minFailures})
		m := openAlone(t, runtime)
		err := m.whileApplying(t.Context(), func() error {
			return m.apply(t.Context(), &committed{Record: *recordOf("good bad bad")}, false)
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if got := m.Records()[0].Current().Number; got != 3 || runtime.alerts.Load() != 1 {
			t.Errorf("version %d runs, after %d alerts", got, runtime.alerts.Load())
		}
	})
}
