//go:build integration

package interop

import (
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// guide follows a page of docs/guides in a folder of its own.
type guide struct {
	t       *testing.T
	text    string
	options server.Options // of its server, whose variables the shell has too
}

// openGuide reads a page of docs/guides/applications, and takes its server's configuration from it.
func openGuide(t *testing.T, page string, replacements ...string) *guide {
	g := readGuide(t, "applications/"+page, replacements...)
	g.options.Config = g.block("store_dir")
	return g
}

// readGuide takes a path below docs/guides, and pairs of a documented text, such as an address, and its replacement.
func readGuide(t *testing.T, page string, replacements ...string) *guide {
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to run the commands of the guides", enable)
	}
	if _, err := exec.LookPath("nats"); err != nil {
		t.Skip("NOT TESTED: nats is missing")
	}
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "guides", page))
	if err != nil {
		t.Fatal(err)
	}
	g := &guide{t: t, text: strings.NewReplacer(replacements...).Replace(string(text))}
	g.options = server.Options{Dir: t.TempDir(), Listen: freeport.Addr(t)}
	return g
}

var fencedBlock = regexp.MustCompile("(?s)```\\w*\n(.*?)```")

// block returns the first fenced block that contains a text.
func (g *guide) block(text string) string {
	for _, match := range fencedBlock.FindAllStringSubmatch(g.text, -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	g.t.Fatalf("the guide has no block with %q", text)
	return ""
}

// try runs commands, and fails unless their output contains each of the texts.
func (g *guide) try(commands string, texts ...string) (string, error) {
	script := `trellis() { "$TRELLIS" "$@"; }; ` + commands
	cmd := server.Command(g.t, "bash", "-e", "-c", script)
	cmd.Dir = g.options.Dir
	cmd.Env = append(os.Environ(), "TRELLIS="+server.Binary(g.t), "NATS_URL="+g.options.Listen, "NATS_TIMEOUT=30s")
	cmd.Env = append(cmd.Env, g.options.Env...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", commands, err, output)
	}
	for _, text := range texts {
		if !strings.Contains(string(output), text) {
			return "", fmt.Errorf("%s: the output lacks %q:\n%s", commands, text, output)
		}
	}
	return string(output), nil
}

func (g *guide) run(commands string, texts ...string) string {
	output, err := g.try(commands, texts...)
	if err != nil {
		g.t.Fatal(err)
	}
	return output
}

func TestGuideToJobsEndsWithADeadLetter(t *testing.T) {
	t.Parallel()
	g := openGuide(t, "jobs.md")
	server.Start(t, g.options)
	g.run(g.block("welcome-ann"), `{"to":"ann"}`, "Acknowledged message")
	failing, reading, _ := strings.Cut(g.block("--nak"), "nats stream get")
	g.run(failing, "tries: 3")
	poll.Until(t, func() error {
		_, err := g.try("nats stream get"+reading,
			`{"to":"nobody"}`, "Trellis-Subject: jobs.email", "Trellis-Reason: maximum deliveries")
		return err
	})
}

func TestGuideToWebhooksSendsASignedSampleAndAnOrder(t *testing.T) {
	t.Parallel()
	type request struct {
		header http.Header
		body   []byte
	}
	requests := make(chan request, 16)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short one fails the signature
		requests <- request{r.Header, body}
	}))
	t.Cleanup(receiver.Close)
	g := openGuide(t, "webhooks.md", "https://billing.example.com", receiver.URL)
	if err := os.WriteFile(filepath.Join(g.options.Dir, "server.conf"), []byte(g.options.Config), 0o600); err != nil {
		t.Fatal(err)
	}
	output := g.run(g.block("webhooks secret")+`echo "secret: $WEBHOOK_SECRET"`, "secret: whsec_")
	_, secret, _ := strings.Cut(strings.TrimSpace(output), "secret: ")
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	g.options.Env = []string{"WEBHOOK_SECRET=" + secret}
	server.Start(t, g.options)
	g.run(g.block("nats consumer add"))

	for _, want := range [][2]string{{"webhooks.test", `{"type":"webhooks.test"}`}, {"orders.new", `{"item":"tea"}`}} {
		r := natsgo.Await(t, "a request", requests)
		got := [2]string{r.header.Get("Nats-Subject"), string(r.body)}
		if err := verifier.Verify(r.body, r.header); err != nil || got != want {
			t.Errorf("got %q, want %q; the signature's error: %v", got, want, err)
		}
	}
}

// node/guide.mjs has the checks.
func TestGuideToBrowsersShowsAUserHerNewsAcrossRestarts(t *testing.T) {
	chromium := installPlaywright(t)
	site := httptest.NewUnstartedServer(nil)
	g := openGuide(t, "browser.md", "127.0.0.1:9000", site.Listener.Addr().String(), "127.0.0.1:8080", freeport.Addr(t),
		`recheck: "1m"`, `recheck: "1s"`)
	page := g.block("EventSource")
	site.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, page)
	})
	site.Start()
	t.Cleanup(site.Close)

	db, err := sql.Open("sqlite", filepath.Join(g.options.Dir, "app.db")+"?_pragma=busy_timeout(30000)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	execute := func(statement string) {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	for _, match := range regexp.MustCompile(`sqlite3 app.db "(.*)"`).FindAllStringSubmatch(g.block("sqlite3"), -1) {
		execute(match[1])
	}
	g.options.Env = []string{"BACKEND_PASSWORD=change-me"}
	broker := server.Start(t, g.options)

	runConsoleScript(t, "guide.mjs", chromium, map[string]string{"page": site.URL}, func(command, _ string) {
		switch command {
		case "publish":
			g.run(strings.Replace(g.block("nats publish"), "@127.0.0.1", "@"+g.options.Listen, 1))
		case "restart":
			broker.Stop()
			broker = server.Start(t, g.options)
		case "remove":
			execute("DELETE FROM sessions")
		default:
			t.Fatalf("unknown command %s", command)
		}
	})
}
