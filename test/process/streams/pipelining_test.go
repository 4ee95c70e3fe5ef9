//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/wire"
)

func TestPipelinedAPIRequestsAreAnsweredLikeSpacedOnes(t *testing.T) {
	t.Parallel()
	s, _ := start(t, streams)
	c := wire.Ready(t, s.Addr())
	c.Send("SUB reply.* 1\r\n")
	steps := []struct{ subject, body, want string }{
		{"STREAM.CREATE.S", `{"name":"S"}`, `"did_create":true`},
		{"CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c"}}`, `"name":"c"`},
		{"CONSUMER.NAMES.S", "", `["c"]`},
		{"STREAM.NAMES", "", `["S"]`},
		{"STREAM.DELETE.S", "", `"success":true`},
		{"STREAM.INFO.S", "", `"err_code":10059`},
	}
	var all strings.Builder
	for i := range 3 * len(steps) {
		step := steps[i%len(steps)]
		all.WriteString(wire.PubReply("$JS.API."+step.subject, fmt.Sprint("reply.", i), step.body))
	}
	c.Send(all.String())
	for range 3 * len(steps) {
		var i int
		response := c.Next()
		if _, err := fmt.Sscanf(response, "MSG reply.%d", &i); err != nil {
			t.Fatal(response, err)
		}
		if step := steps[i%len(steps)]; !strings.Contains(response, step.want) {
			t.Errorf("%s: %s lacks %s", step.subject, response, step.want)
		}
	}
}

func TestPipelinedPullsAreServedOneAfterTheOther(t *testing.T) {
	t.Parallel()
	s, admin := start(t, streams)
	admin.create("S", "")
	for range 4 {
		admin.stored("S", "x")
	}
	for round := range 10 { // the requests do not always reach the consumer together
		name := fmt.Sprint("c", round)
		admin.done("CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{"ack_policy":"explicit"}}`)
		c := wire.Ready(t, s.Addr(), `"headers":true`)
		pull := func(reply string) string {
			return wire.PubReply("$JS.API.CONSUMER.MSG.NEXT.S."+name, reply, `{"batch":2,"no_wait":true}`)
		}
		c.Send("SUB a a\r\nSUB b b\r\nSUB c c\r\n", pull("a"), pull("b"), pull("c"))
		for i, sid := range "aabb" {
			want := fmt.Sprintf("MSG S %c $JS.ACK.S.%s.1.%d.", sid, name, i+1)
			if got := c.Next(); !strings.HasPrefix(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		c.Expect(wire.HMsg("c c", "NATS/1.0 404 No Messages\r\n\r\n", ""))
		c.Close()
	}
}

func TestIncrementPipelinedBehindARefusedOneIsCounted(t *testing.T) {
	t.Parallel()
	s, admin := start(t, streams)
	admin.create("N", `"allow_msg_counter":true`)
	admin.stored("N", "", "Nats-Incr: +1")
	c := wire.Ready(t, s.Addr(), `"headers":true`)
	refused := wire.HPub("N", "NATS/1.0\r\nNats-Incr: +100\r\nNats-TTL: soon\r\n\r\n", "")
	c.Send("SUB r 1\r\n", strings.Repeat(refused+wire.HPub("N r", "NATS/1.0\r\nNats-Incr: +1\r\n\r\n", ""), 20))
	for i := range 20 {
		if got, want := c.Next(), fmt.Sprintf(`"val":"%d"`, i+2); !strings.Contains(got, want) {
			t.Fatalf("got %q, want %s", got, want)
		}
	}
}
