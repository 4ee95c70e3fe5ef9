//go:build !slim

package script

import (
	"slices"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// everything takes each path of the engine's C code, whose references are counted by hand.
const everything = `
let calls = 0;
const paths = [
  (m) => ({ subject: m.subject, reply: m.reply, json: m.json() }),
  (m) => ({ json: [new Date(), "\ud800", { ["name" + calls]: 0.1 + calls }] }),
  (m) => [{ text: m.text() }, { data: m.data }, { ...m, headers: m.headers, json: 1 }],
  async (m, ctx) => ({ json: [await ctx.publisher, ctx.account, ctx.hook] }),
  (m, ctx) => { ctx.state.set("key", m.text()); ctx.count("n"); return { data: ctx.state.get("key").data } },
  (m, ctx) => ctx.reject("reason " + calls),
  (m, ctx) => { throw ctx.reject("reason " + calls) },
  (m, ctx) => ctx.kv("bucket").get("key " + calls),
  () => { throw "text " + calls },
  async () => { throw new Error("text " + calls) },
  () => [{ text: "a" + calls }, { subject: "a" + calls, unknown: 1 }],
  () => ({ subject: [calls], json: [calls] }),
  () => { Promise.reject([calls]); Promise.reject([calls]).catch(() => {}); return { json: [calls] } },
  (m) => new (class { get json() { return BigInt(m.json().a[1]) } }),
  () => ({ text: new TextDecoder().decode(Uint8Array.of(255)) + "\ud800" }),
  (m) => { m.json(); m.json(); return m },
  (m) => { m.subject += ""; m.headers.set("A", "b") },
];
export default (m, ctx) => paths[calls++ % paths.length](m, ctx);`

func TestAnInstanceDoesNotGrow(t *testing.T) {
	t.Parallel()
	o := open(t, everything, `{"grants": {"state": 1000, "metrics": true}}`)
	rounds := func(n int) {
		for round := range n {
			m := text(`{"a":["é\n",1e3,{"name` + strconv.Itoa(round) + `":null}]}`)
			m.Header = []byte("NATS/1.0\r\nName: value\r\n\r\n")
			o.run(slices.Repeat([]transform.Message{m}, 17)...)
		}
	}
	rounds(1500) // the heap reaches its size
	before := o.status().Memory
	rounds(testsize.Pick(1000, 20_000))
	if after := o.status(); after.Memory != before || after.Restarts != 0 {
		t.Errorf("%d bytes became %d, with %d restarts", before, after.Memory, after.Restarts)
	}
}
