//go:build integration

package plugins

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// What a module counts is shown with what the broker knows of it.
func TestFigures(t *testing.T) {
	t.Parallel()
	module, err := filepath.Abs("../../../wasm/testdata/granted.wasm")
	if err != nil {
		t.Fatal(err)
	}
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`
		http: "127.0.0.1:-1"
		transforms: [ { name: counts, wasm: %q, on: publish, subjects: a
			grants: { clock: true, random: true, log: true, metrics: true, state: 100, files: "." } } ]`, module)})
	nc := natsgo.Connect(t, s.URL(""))
	answers := natsgo.Subscribe(t, nc, "a")
	for range 3 {
		natsgo.Publish(t, nc, "a", "norders") // which adds 2
		natsgo.Expect(t, answers, "a", "1")
	}
	address := strings.Fields(s.WaitFor("Starting http monitor on ").Text)
	response, err := http.Get("http://" + address[len(address)-1] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if want := `gnatsd_pluginz_figure{driver="granted",figure="orders",plugin="transform/counts",runtime="wasm"`; err != nil || !strings.Contains(string(text), want) ||
		!strings.HasPrefix(strings.SplitN(strings.SplitAfterN(string(text), want, 2)[1], "} ", 2)[1], "6\n") {
		t.Errorf("%v: the figure is not 6 in\n%s", err, text)
	}
}
