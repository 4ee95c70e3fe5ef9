package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestReloadChangesTheAckSubjectsOfRunningConsumers(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		const config = "jetstream { store_dir: data }\nfeature_flags { js_ack_fc_v2: %v }"
		s := server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(config, false)})
		nc := natsgo.Connect(t, s.URL(""))
		sub := natsgo.Subscribe(t, nc, "to")
		responseTo(t, nc, apiPrefix+"STREAM.CREATE.S", `{"name":"S"}`)
		responseTo(t, nc, apiPrefix+"CONSUMER.CREATE.S.C",
			`{"stream_name":"S","config":{"durable_name":"C","deliver_subject":"to","ack_policy":"explicit"}}`)
		var pending []*nats.Msg
		for _, isLong := range []bool{false, true, false} {
			s.Reload(fmt.Sprintf(config, isLong))
			responseTo(t, nc, "S", "x")
			m := natsgo.Expect(t, sub, "S", "x")
			if strings.HasPrefix(m.Reply, "$JS.ACK.S.C.") == isLong {
				t.Errorf("with js_ack_fc_v2: %v, the reply subject is %s", isLong, m.Reply)
			}
			pending = append(pending, m)
		}
		for _, m := range pending {
			responseTo(t, nc, m.Reply, "+ACK")
		}
		info := responseTo(t, nc, apiPrefix+"CONSUMER.INFO.S.C", "")
		if left := fmt.Sprint(field(info, "num_ack_pending")); left != "0" {
			t.Errorf("%s messages are not acknowledged", left)
		}
	})
}
