package health

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
)

const (
	defaultURL = "http://localhost:8222/healthz"
	maxShown   = 64 << 10 // bytes of the response
)

// Command returns the command health.
func Command() *cli.Command {
	return &cli.Command{
		Name:        "health",
		Usage:       "check a server's health endpoint",
		ArgsUsage:   "[URL]",
		Description: "Exits with 0 if the URL answers with status 200. The default is " + defaultURL + ".",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "timeout", Value: 5 * time.Second, Usage: "how long to wait for the response"},
		},
		Action: run,
	}
}

func run(ctx context.Context, cmd *cli.Command) error {
	address := defaultURL
	switch cmd.NArg() {
	case 0:
	case 1:
		address = cmd.Args().First()
	default:
		return usage.Errorf("want at most one URL, got %d arguments", cmd.NArg())
	}
	target, err := url.Parse(address)
	if err != nil || (target.Scheme != "http" && target.Scheme != "https") || target.Host == "" {
		return usage.Errorf("%q is not a URL such as %s", redact.URL(address), defaultURL)
	}
	if target.Path == "" {
		target.Path = "/healthz" // the index page would always pass
	}
	timeout := cmd.Duration("timeout")
	if timeout <= 0 {
		return usage.Errorf("the timeout must be positive, got %s", timeout)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return err
	}
	// This transport ignores HTTP_PROXY, which containers often inherit.
	transport := &http.Transport{DialContext: hostnet.From(ctx).DialContext, DisableKeepAlives: true}
	client := http.Client{Transport: transport, Timeout: timeout}
	response, err := client.Do(request)
	if err != nil {
		return redact.Error(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxShown))
	if err != nil {
		return fmt.Errorf("reading the response: %w", err)
	}
	text := printableLines(string(body))
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.StatusCode, text)
	}
	_, err = fmt.Fprintln(cmd.Root().Writer, text)
	return err
}

// printableLines drops the control characters other than line feeds.
func printableLines(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		lines[i] = printable.Replace(line, -1)
	}
	return strings.Join(lines, "\n")
}
