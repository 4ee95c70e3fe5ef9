//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// sourceHistory has the stream C, whose source is S.
type sourceHistory struct {
	*cluster
	app     *client
	saved   *api.RestoreRequest
	archive []byte
}

func (h *sourceHistory) source(verb, filter string) {
	h.app.must("STREAM."+verb+".C", fmt.Sprintf(
		`{"name":"C","num_replicas":%d,"sources":[{"name":"S","filter_subject":"S.%s"}]}`, len(h.Servers), filter), nil)
}

// do takes one step. A word such as a1 is a message on the subject of its first letter.
func (h *sourceHistory) do(step string) {
	verb, filter, _ := strings.Cut(step, ":")
	switch verb {
	case "source":
		h.source("CREATE", filter)
	case "filter":
		h.source("UPDATE", filter)
	case "backup":
		h.saved, h.archive = h.app.backUp("S")
	case "restore":
		h.app.must("STREAM.DELETE.S", "", nil)
		h.app.restore(h.saved, h.archive)
	case "recreate":
		h.app.must("STREAM.DELETE.S", "", nil)
		h.app.create("S", 1, "")
	case "purge":
		h.app.must("STREAM.PURGE.S", "", nil)
	case "restart":
		h.app = h.restartTogether(h.Servers...)
	default:
		h.app.storeWords("S."+step[:1], step)
	}
	time.Sleep(15 * time.Second) // a source notices a new upstream after ten
}

func TestSourceCopiesEachMessageOnce(t *testing.T) {
	for steps, want := range map[string]string{
		"source:a a1 b1 a2 filter:* a3":                         "a1 a2 b1 a3",
		"source:a a1 b1 filter:b a2 restart filter:* b2":        "a1 b1 a2 b2",
		"source:* a1 a2 backup restore a3":                      "a1 a2 a3",
		"source:* a1 backup a2 a3 restore restart a4":           "a1 a2 a3 a4",
		"source:* a1 a2 backup restore a3 restore a4":           "a1 a2 a3 a4",
		"source:* a1 a2 a3 backup recreate a4 restore a5":       "a1 a2 a3 a4 a5",
		"source:a a1 b1 a2 backup restore filter:* b2":          "a1 a2 b1 b2",
		"source:a a1 b1 a2 filter:* backup restore b2":          "a1 a2 b1 b2",
		"a1 a2 backup recreate source:* a3 a4 a5 restore a6":    "a3 a4 a5 a1 a2 a6",
		"a1 a2 backup purge source:* a3 restart restore a4":     "a3 a1 a2 a4",
		"source:* a1 a2 recreate a3 restart recreate a4 a5":     "a1 a2 a3 a4 a5",
		"source:a a1 b1 recreate a2 b2 filter:* restart b3":     "a1 a2 b2 b3",
		"source:* a1 backup recreate a2 restart restore a3":     "a1 a2 a3",
		"source:a a1 b1 backup a2 restore a3 filter:* a4 b2":    "a1 a2 a3 b1 a4 b2",
		"source:a a1 b1 backup restore restart filter:* a2":     "a1 b1 a2",
		"source:* a1 b1 filter:a a2 b2 backup restore filter:*": "a1 b1 a2 b2",
	} {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s on %d servers", steps, servers), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					h := &sourceHistory{cluster: reserveCluster(t, servers)}
					h.Servers[0].Settings.Standalone = servers == 1
					h.app = connect(t, h.start().Servers[0], "app")
					h.app.create("S", 1, "")
					for step := range strings.FieldsSeq(steps) {
						h.do(step)
					}
					h.app.expectWords("C", want)
				})
			})
		}
	}
}

// A mirror has the sequences and times of its upstream, as a restored stream has, but need not have the same messages.
func TestSourceSkipsNothingOfAMirrorThatIsRecreatedWithAWiderFilter(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		h := &sourceHistory{cluster: startCluster(t, 3)}
		h.app = connect(t, h.Servers[0], "app")
		h.app.create("S", 1, "")
		h.app.createCopy("M", "n1", `"mirror":{"name":"S","filter_subject":"S.a"}`)
		h.app.createCopy("C", "n2", `"sources":[{"name":"M"}]`)
		for _, step := range []string{"a1", "b1", "a2"} {
			h.do(step)
		}
		h.app.must("STREAM.DELETE.M", "", nil)
		h.app.createCopy("M", "n1", `"mirror":{"name":"S"}`)
		h.do("b2")
		h.app.expectWords("C", "a1 a2 a1 b1 a2 b2")
	})
}
