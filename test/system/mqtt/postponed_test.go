//go:build integration

package mqtt

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRateLimitSlowsADeviceAndLosesNothing(t *testing.T) {
	const limit = `{ name: t, driver: ratelimit, on: %s, subjects: "telemetry.>", rejects_to: rejected
	                 config { per: account, rate: 5, burst: 5 } }`
	for _, hook := range []string{"publish", "ingest"} {
		t.Run(hook, func(t *testing.T) {
			eachExchange(t, func(t *testing.T, level, qos byte) {
				s, addr := startWithTransforms(t, fmt.Sprintf(limit, hook), "")
				js := capture(t, s, nats.StreamConfig{})
				live, rejected := subscribe(t, s.Connect(), "telemetry.>"), subscribe(t, s.Connect(), "rejected.>")
				pump := Open(t, addr, level, Connect{})
				began := time.Now()
				sendReadings(pump, qos, 1, 30)
				expectAcknowledged(t, pump, qos, 1, 30)
				equal(t, "slowed down", time.Since(began) > 4*time.Second, true)
				equal(t, "the stream", js.captured(), numbers(1, 30))
				expectOnce(t, live, numbers(1, 30))
				if hook == "publish" {
					expectOnce(t, rejected, nil)
				}
			})
		})
	}
}

// startWithScript starts a server whose script passes a message once the service "check" has answered "ok".
func startWithScript(t *testing.T) (*testcluster.Server, string) {
	const source = `export default (m, ctx) => { if (ctx.ask("check", m.text()).text() !== "ok") throw new Error("bad") }`
	file := filepath.Join(t.TempDir(), "check.js")
	must(t, os.WriteFile(file, []byte(source), 0o600))
	config, addr := mqttConfig(t, "", "")
	config += systemUser + fmt.Sprintf(
		`transforms: [{ name: checked, script: %q, on: publish, subjects: "telemetry.>", grants { ask: check } }]`, file)
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings = testcluster.Settings{Standalone: true, Config: config}
	s.Start()
	return s, addr
}

func serveChecks(t *testing.T, s *testcluster.Server, answer string) {
	nc := s.Connect()
	_, err := nc.Subscribe("check", func(m *nats.Msg) { _ = m.Respond([]byte(answer)) })
	must(t, err)
	must(t, nc.Flush())
}

func TestOutageOfAScriptsServiceHoldsUpItsReadings(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		s, addr := startWithScript(t)
		js := capture(t, s, nats.StreamConfig{})
		live, alarms := subscribe(t, s.Connect(), "telemetry.>"), subscribe(t, s.Connect(), "alarms")
		pump := Open(t, addr, level, Connect{})
		for id := uint16(1); id <= 5; id++ { // a script may be a mask, so even PUBREC waits for it
			pump.Send(Packet{Topic: "telemetry/pump", Payload: fmt.Sprint(id), QoS: qos, ID: id})
		}
		pump.Send(Packet{Topic: "alarms", Payload: "fire", QoS: 1, ID: 6})
		expectHeldUp(pump)
		expectOnce(t, alarms, []string{"fire"})
		report := diagnosis(t, s)
		equal(t, "the transform in "+report, strings.Contains(report, "holds up 1 MQTT client"), true)

		serveChecks(t, s, "ok")
		if qos == 2 {
			for range 5 {
				pump.Send(Packet{Type: PUBREL, ID: pump.Expect(PUBREC).ID})
			}
			expectAcknowledged(t, pump, 1, 6, 6)
			expectAcknowledged(t, pump, 2, 1, 5)
		} else {
			expectAcknowledged(t, pump, 1, 1, 6)
		}
		equal(t, "the stream", js.captured(), numbers(1, 5))
		expectOnce(t, live, numbers(1, 5))
	})
}

func TestExceptionWithoutAnOutageIsRefusedAndCounted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startWithScript(t)
		serveChecks(t, s, "no")
		equal(t, "the code at level 4", Open(t, addr, 4, Connect{}).Publish(at(1, "telemetry/a", "1")), 0)
		pump := Open(t, addr, 5, Connect{})
		pump.Send(Packet{Topic: "telemetry/a", Payload: "1", QoS: 1, ID: 9})
		ack := pump.Expect(PUBACK)
		equal(t, "the code", ack.Code, 0x87)
		equal(t, "the reason in "+ack.String(), strings.Contains(ack.Props.ReasonString, "script error at"), true)
		equal(t, "counted, of those whose client was not told", dropped(t, s, "mqtt_refused"), 1)
		equal(t, "the code of PUBREC", pump.Publish(at(2, "telemetry/a", "1")), 0x87)
		Open(t, addr, 4, Connect{}).Publish(at(2, "telemetry/a", "1"))
		equal(t, "counted with QoS 2", dropped(t, s, "mqtt_refused"), 2)

		quiet := Open(t, addr, 5, Connect{Props: Properties{RequestProblemInfo: new(byte(0))}})
		quiet.Send(Packet{Topic: "telemetry/a", Payload: "1", QoS: 1, ID: 9})
		equal(t, "the reason that was not requested", quiet.Expect(PUBACK).Props.ReasonString, "")
	})
}

func TestDeniedReadingDoesNotWaitBehindPostponedOnes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const limit = `{ name: t, driver: ratelimit, on: publish, subjects: "telemetry.>"
		                 config { per: account, rate: 1, burst: 1 } }`
		const users = `authorization { users: [{ user: pump, password: pw
		                                         permissions { publish { deny: "telemetry.secret" } } }] }`
		s, addr := startWithTransforms(t, limit, users)
		live := subscribe(t, s.Connect(nats.UserInfo("pump", "pw")), "telemetry.>")
		pump := Open(t, addr, 5, Connect{User: "pump", Password: "pw"})
		sendReadings(pump, 1, 1, 3)
		pump.Send(Packet{Topic: "telemetry/secret", Payload: "x", QoS: 1, ID: 4})
		expectAcknowledged(t, pump, 1, 1, 3)
		equal(t, "the code", pump.Expect(PUBACK).Code, 0x87)
		expectOnce(t, live, numbers(1, 3))
	})
}

func TestAbsentPluginHoldsUpItsReadingsUntilItIsThere(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		file := filepath.Join(t.TempDir(), "late.js")
		config, addr := mqttConfig(t, "", "")
		config += fmt.Sprintf(
			`transforms: [{ name: late, script: %q, required: false, on: publish, subjects: "telemetry.>" }]`, file)
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Settings = testcluster.Settings{Standalone: true, Config: config}
		s.Start()
		js := capture(t, s, nats.StreamConfig{})
		pump := Open(t, addr, level, Connect{})
		sendReadings(pump, qos, 1, 5)
		expectHeldUp(pump)
		must(t, os.WriteFile(file, []byte("export default () => {}"), 0o600))
		expectAcknowledged(t, pump, qos, 1, 5)
		equal(t, "the stream", js.captured(), numbers(1, 5))
	})
}

func TestMessageAboveTheBurstIsRefused(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const limit = `{ name: bulk, driver: ratelimit, on: publish, subjects: "telemetry.>"
		                 config { per: account, unit: bytes, rate: 100, burst: 100 } }`
		_, addr := startWithTransforms(t, limit, "")
		equal(t, "the code", Open(t, addr, 5, Connect{}).Publish(at(1, "telemetry/a", strings.Repeat("x", 200))), 0x87)
	})
}
