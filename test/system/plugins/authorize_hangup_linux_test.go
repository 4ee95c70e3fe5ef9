//go:build integration && !ordinary

package plugins

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestADeviceHangsUpWhileItsPublishesWait(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status int
		want   []string
	}{
		"a healthy backend decides them all": {http.StatusOK, []string{"room.0", "room.1", "room.2", "room.3"}},
		"an outage ends the connection":      {http.StatusInternalServerError, []string{"room.will"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			asked, gone := make(chan struct{}, 100), make(chan struct{})
			service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				asked <- struct{}{}
				<-gone
				w.WriteHeader(c.status)
				fmt.Fprint(w, `{"result": "allow"}`)
			}))
			t.Cleanup(service.Close)
			s := server.Start(t, server.Options{Config: jetStream(t) + mqttListener + fmt.Sprintf(`
				authorization { timeout: 60, users: [
					{user: ann, password: pw, permissions { publish { allow: room.will, authorize: "room.*" } }}] }
				auth: [{driver: userpass}, {driver: http, grace: "1h", config {authorize_url: %q}}]`, service.URL)})
			rooms := natsgo.Subscribe(t, connect(t, s.URL(""), "ann"), "room.*")
			will := &mqtt.Packet{Topic: "room/will"}
			device := mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{User: "ann", Password: "pw", Will: will})
			device.Subscribe("room/+", 0) // so that the server's writes fail
			device.Send(mqtt.Packet{Topic: "room/0"}, mqtt.Packet{Topic: "room/1"}, mqtt.Packet{Topic: "room/2"})
			natsgo.Await(t, "the first question", asked)
			device.Send(mqtt.Packet{Topic: "room/3"}, mqtt.Packet{Type: mqtt.DISCONNECT})
			device.Conn.Close()
			close(gone)
			for _, subject := range c.want {
				natsgo.Expect(t, rooms, subject, "")
			}
		})
	}
}
