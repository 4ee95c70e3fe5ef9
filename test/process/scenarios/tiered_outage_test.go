//go:build integration

package scenarios

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/tieredtest"
)

func TestAStartAfterACrashNeedsNoObject(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, tieredStore(fake.URL))
	s.create(-1)
	s.publish(1, 200)
	s.awaitUploads(200)
	s.Kill()
	fake.Fail(s3test.Hang)
	s.start()
	s.publish(201, 210)
	s.replay(200, 210)

	t.Log("the last message that remains is in an object")
	for seq := uint64(210); seq > 140; seq-- {
		s.must(s.stream().DeleteMsg(t.Context(), seq))
	}
	last := s.stream().CachedInfo().State.LastTime
	s.Kill()
	s.start()
	if state := s.stream().CachedInfo().State; state.Msgs != 140 || !state.LastTime.Equal(last) {
		t.Errorf("state %+v", state)
	}
	s.publish(211, 212)
	s.replay(211, 212)
}

func TestAStreamWithoutACheckpointWaitsForTheObjectStoreAlone(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := startTiered(t, "main { driver: file, dir: main }")
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Retention: jetstream.WorkQueuePolicy})
	s.must(err)
	s.publish(1, 50)
	consumer, err := s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"})
	s.must(err)
	_, err = consumer.Next(jetstream.FetchMaxWait(natsgo.Patience))
	s.must(err)
	s.Stop()
	tieredtest.UploadUnindexed(t, s.Path("main"), fake.URL)

	fake.Fail(s3test.Throttle)
	s.configure(tieredStore(fake.URL))
	s.start()
	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T"})
	s.must(err)
	_, err = s.js.Publish(t.Context(), "T", nil)
	s.must(err)
	_, publishErr := s.js.Publish(t.Context(), "S", nil)
	_, getErr := s.stream().GetLastMsgForSubject(t.Context(), "S")
	for _, err := range []error{publishErr, getErr} {
		if err == nil || !strings.Contains(err.Error(), "object store is unavailable") {
			t.Errorf("a request to the stream got: %v", err)
		}
	}
	s.expectMessages("S", 50)
	s.must(s.js.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", "nobody", nil))

	fake.Fail(nil)
	poll.Until(t, func() error {
		if refusing := s.stream().CachedInfo().Config.Metadata["_trellis.refusing"]; refusing != "" {
			return errors.New(refusing)
		}
		return nil
	})
	s.publish(51, 52)
	consumer, err = s.js.Consumer(t.Context(), "S", "C")
	s.must(err)
	for received := make(map[string]bool); len(received) < 51; {
		m, err := consumer.Next(jetstream.FetchMaxWait(natsgo.Patience))
		s.must(err)
		if body := string(m.Data()); body != string(tieredBody(1)) { // that one is pending, and may come again
			received[body] = true
		}
	}
	s.expectMessages("S", 52)
}
