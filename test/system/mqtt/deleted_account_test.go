//go:build integration

package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDeletedAccountLosesTheSubscriptionsOfMQTTUntilItIsRestored(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := realm.New(t)
		a := r.Account("devices")
		a.Claims.Limits.DiskStorage = -1
		a.Claims.Limits.MemoryStorage = -1
		config, addr := mqttConfig(t, "", "")
		config += r.Config(fmt.Sprintf("{ type: full, dir: %q, allow_delete: true }", t.TempDir()), r.System, a)
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		sys := s.Connect(r.System.User().Option())
		user := a.User(func(c *jwt.UserClaims) { c.BearerToken = true })
		session := Connect{ID: "device", Resume: true, User: "anyone", Password: user.JWT}
		Open(t, addr, 4, session).Subscribe("a", 1)

		_, err := sys.Request("$SYS.REQ.CLAIMS.DELETE", []byte(r.DeletionAt(time.Now().Unix(), a.Public)), time.Minute)
		must(t, err)
		time.Sleep(5 * time.Minute) // several sweeps
		state, _ := s.Node().Broker().InspectAccount(a.Public)
		equal(t, "subscriptions", state.Interest.Subscriptions, 0)

		a.Claims.Name = "restored"
		_, err = sys.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(a.JWT()), time.Minute)
		must(t, err)
		device := Open(t, addr, 4, session)
		device.Subscribe("b", 1)
		Open(t, addr, 4, Connect{User: "anyone", Password: user.JWT}).Publish(at(1, "b", "again"))
		device.Receive("b", "again")
	})
}
