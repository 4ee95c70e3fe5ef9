package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/buildinfo"
)

// identity is what a release records about its source.
type identity struct {
	version string    // without the v
	commit  string    // 7 digits; empty outside a git checkout
	time    time.Time // of every file
}

// semanticVersion has no build metadata, which deb and rpm would order differently.
var semanticVersion = regexp.MustCompile(
	`^v?((0|[1-9]\d{0,8})\.(0|[1-9]\d{0,8})\.(0|[1-9]\d{0,8})(-[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?)$`)

// identify describes the checkout in a folder. The version and the epoch, in Unix seconds, override git unless empty.
func identify(ctx context.Context, folder, version, epoch string) (identity, error) {
	var id identity
	if version != "" {
		match := semanticVersion.FindStringSubmatch(version)
		if match == nil {
			return id, fmt.Errorf("invalid version %q, want a form such as 1.2.3 or 1.2.3-rc.1", version)
		}
		id.version = match[1]
	}
	head, err := git(ctx, folder, "log", "-1", "--no-show-signature", "--format=%H %ct")
	if err != nil && (version == "" || epoch == "") {
		return id, fmt.Errorf("outside a git checkout, set -version and SOURCE_DATE_EPOCH: %w", err)
	}
	if err == nil {
		hash, seconds, _ := strings.Cut(head, " ")
		if id.time, err = parseEpoch(seconds); err != nil {
			return id, fmt.Errorf("the time of the commit: %w", err)
		}
		id.commit = hash[:7]
		if version == "" {
			if id.version, err = checkoutVersion(ctx, folder, hash, id.time); err != nil {
				return id, err
			}
		}
	}
	if epoch != "" {
		if id.time, err = parseEpoch(epoch); err != nil {
			return id, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
		}
	}
	return id, nil
}

func parseEpoch(text string) (time.Time, error) {
	seconds, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a time in Unix seconds", text)
	}
	return time.Unix(int64(seconds), 0).UTC(), nil
}

// checkoutVersion returns the version of the commit's tag, or else a pseudo-version like the go command's, which sorts
// between the last tag and the next. Uncommitted changes always give a pseudo-version, with the suffix .dirty.
func checkoutVersion(ctx context.Context, folder, hash string, committed time.Time) (string, error) {
	changes, err := git(ctx, folder, "status", "--porcelain")
	if err != nil {
		return "", err
	}
	suffix := committed.Format("20060102150405") + "-" + hash[:12]
	if changes != "" {
		suffix += ".dirty"
	}
	tag, err := git(ctx, folder, "describe", "--tags", "--abbrev=0", "--match", "v[0-9]*")
	if err != nil { // there is no tag yet
		return buildinfo.ComingVersion + "-" + suffix, nil
	}
	match := semanticVersion.FindStringSubmatch(tag)
	if match == nil {
		return "", fmt.Errorf("the tag %q is not a version such as v1.2.3; set -version", tag)
	}
	tagged, err := git(ctx, folder, "rev-parse", tag+"^{commit}")
	if err != nil {
		return "", err
	}
	version, major, minor, prerelease := match[1], match[2], match[3], match[5]
	switch {
	case tagged == hash && changes == "":
		return version, nil
	case prerelease != "":
		return version + ".0." + suffix, nil
	}
	patch, _ := strconv.Atoi(match[4]) // at most nine digits
	return fmt.Sprintf("%s.%s.%d-0.%s", major, minor, patch+1, suffix), nil
}

func git(ctx context.Context, folder string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = folder
	return output(cmd)
}
