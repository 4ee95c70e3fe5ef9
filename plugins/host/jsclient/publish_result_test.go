package jsclient_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestOnlyAnErrorThatNoRetryCanMendRefusesAPublish(t *testing.T) {
	t.Parallel()
	ack := func(cause *api.Error) string {
		body, err := json.Marshal(map[string]any{"error": cause})
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	rejected := func(kind rejection.Kind) string {
		return string(rejection.AppendAck(nil, rejection.Text("check", "script error at a.js:1"), kind))
	}
	for body, want := range map[string]jsclient.PublishResult{
		`{"stream":"S","seq":1}`:                                 jsclient.Accepted,
		`{"stream":"S","seq":0,"dropped_by":"filter"}`:           jsclient.Accepted,
		ack(api.ErrStreamStoreFailed.With(api.LimitMessages)):    jsclient.NotNow,
		ack(api.ErrStreamStoreFailed.With(api.LimitPerSubject)):  jsclient.NotNow,
		ack(api.ErrStreamStoreFailed.With(api.LimitStoreSpace)):  jsclient.NotNow,
		ack(api.ErrAccountResourcesExceeded):                     jsclient.NotNow,
		ack(api.ErrInsufficientResources):                        jsclient.NotNow,
		ack(api.ErrClusterNotAvailable):                          jsclient.NotNow,
		ack(api.ErrStreamOffline):                                jsclient.NotNow,
		rejected(rejection.Unavailable):                          jsclient.NotNow,
		rejected(rejection.Refused):                              jsclient.Refused,
		ack(api.ErrStreamSealed):                                 jsclient.Refused,
		ack(api.ErrStreamMessageExceedsMaximum):                  jsclient.Refused,
		ack(api.ErrStreamStoreFailed.With(api.LimitMessageSize)): jsclient.Refused,
		ack(api.ErrMessageIncrMissing):                           jsclient.Refused,
	} {
		got := jsclient.ClassifyPublish([]byte(body), jsclient.ResponseError([]byte(body)))
		if got != want {
			t.Errorf("%s: got %d, want %d", body, got, want)
		}
	}
	if got := jsclient.ClassifyPublish(nil, errors.New("timeout")); got != jsclient.NotNow {
		t.Errorf("without a response: got %d", got)
	}
}
