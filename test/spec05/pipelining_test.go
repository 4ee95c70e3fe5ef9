package spec05

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/wire"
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
