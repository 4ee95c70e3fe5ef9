package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
)

var (
	allPlatforms = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64", "windows/amd64"}
	allFormats   = []string{formatArchive, formatSlim, formatDeb, formatRPM}
)

const (
	formatArchive = "archive"
	formatSlim    = "slim" // an archive of the build without SQL drivers
	formatDeb     = "deb"
	formatRPM     = "rpm"
)

func main() {
	version := flag.String("version", "", "version, such as 1.2.3 (default: from the git tag or commit)")
	platforms := flag.String("platforms", strings.Join(allPlatforms, ","), "platforms to build, or host")
	formats := flag.String("formats", strings.Join(allFormats, ","), "formats to build; deb and rpm are for Linux")
	output := flag.String("o", "dist", "output folder")
	flag.Parse()
	if flag.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "release: unexpected argument %q\n", flag.Arg(0))
		flag.Usage()
		os.Exit(2)
	}
	if err := run(*version, *platforms, *formats, *output); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(version, platformList, formatList, output string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if platformList == "host" {
		platformList = runtime.GOOS + "/" + runtime.GOARCH
	}
	platforms, err := choose("platform", platformList, allPlatforms)
	if err != nil {
		return err
	}
	formats, err := choose("format", formatList, allFormats)
	if err != nil {
		return err
	}
	if _, err := os.Stat(nfpmModFile); err != nil {
		return fmt.Errorf("run this command in the top folder of the repository: %w", err)
	}
	id, err := identify(ctx, ".", version, os.Getenv("SOURCE_DATE_EPOCH"))
	if err != nil {
		return err
	}
	return buildRelease(ctx, id, platforms, formats, output)
}

// choose parses a comma-separated list of known words, and returns each once.
func choose(what, list string, known []string) ([]string, error) {
	var chosen []string
	for word := range strings.SplitSeq(list, ",") {
		word = strings.TrimSpace(word)
		if !slices.Contains(known, word) {
			return nil, fmt.Errorf("unknown %s %q, want one of: %s", what, word, strings.Join(known, ", "))
		}
		if !slices.Contains(chosen, word) {
			chosen = append(chosen, word)
		}
	}
	return chosen, nil
}
