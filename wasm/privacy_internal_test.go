package wasm

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/transform"
)

type loggingHost struct {
	unopened
	log *slog.Logger
}

func (h loggingHost) Log() *slog.Logger { return h.log }

func TestLogShowsNeitherSecretsNorTheTextOfATransformsPanic(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	i := &instance{program: &program{guest: new(guest)}, hostState: &hostState{
		host:    loggingHost{log: slog.New(slog.NewTextHandler(&log, nil))},
		secrets: strings.NewReplacer("sesame", "[REDACTED]"),
	}}
	i.shown.Hook = transform.OnPublish
	io.WriteString(i, "the key is sesame\n"+`{"msg": "opening", "key": "sesame"}`+"\npanic: card\n4111 sesame\n")
	err := i.withPanic(ErrTrap)
	shown := log.String() + redact.Summarized(err).Error()
	if strings.Contains(shown, "sesame") || strings.Contains(shown, "4111") || !strings.Contains(shown, "opening") {
		t.Errorf("the log and the reason are %s", shown)
	}
	if err.Error() != "trapped: panic: card 4111 [REDACTED]" {
		t.Errorf("the quarantine gets %q", err)
	}
}
