package process

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
)

func TestOutputShowsNeitherSecretsNorTheTextOfATransformsPanic(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	_, private := forDriver(nil, strings.NewReplacer("sesame", "[REDACTED]"))
	o := &output{log: slog.New(slog.NewTextHandler(&log, nil)), privacy: private}
	io.WriteString(o, "the key is sesame\n"+`{"msg": "opening", "key": "sesame"}`+"\n")
	private.messages.Store(true)
	io.WriteString(o, "panic: card 4111\n\tand 4111\n\ngoroutine 1 [running]:\nmain.mask()\n")
	text := log.String() + o.last()
	if strings.Contains(text, "sesame") || strings.Contains(text, "4111") || !strings.Contains(text, "main.mask()") {
		t.Errorf("the log and the reason are %s", text)
	}
}
