package jwt

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/option"
)

// preflight finds the errors of Open, without asking a resolver or creating its directory.
func preflight(s *option.Settings) error {
	opened, err := Driver{}.Open(context.Background(), withoutResolver(s), nil) // only a resolver needs the host
	if err != nil {
		return err
	}
	_ = opened.Close(context.Background()) // it holds nothing
	switch r := resolverOption.Get(s); {
	case r == nil || typeOption.Get(r) == memoryResolver:
		return nil
	case typeOption.Get(r) == urlResolver:
		return preflightWeb(r)
	default:
		return preflightDirectory(r, preloadOption.Get(s), opened.(*authenticator).trust)
	}
}

func withoutResolver(s *option.Settings) *option.Settings {
	written := *s.Written()
	written.Fields = slices.DeleteFunc(slices.Clone(written.Fields), func(f option.Field) bool {
		return strings.EqualFold(f.Key, "resolver")
	})
	return s.Table().Read(option.NewNode("config", s.Pos(), &written, new(option.Report)))
}

func preflightWeb(r *option.Settings) error {
	u, err := url.Parse(urlOption.Get(r))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("the URL of the resolver must have the form https://HOST[:PORT]/PATH")
	}
	if _, err := newTransport(tlsOption.Get(r)); err != nil {
		return fmt.Errorf("resolver TLS: %w", err)
	}
	return nil
}

func preflightDirectory(r *option.Settings, preload map[string]string, t *trust) error {
	if dirOption.Get(r) == "" {
		return errors.New("the resolver needs a dir")
	}
	if err := fsync.CheckDir(dirOption.Get(r)); err != nil {
		return fmt.Errorf("directory of the account resolver: %w", err)
	}
	for key, text := range preload {
		saved, err := t.readDocument(text)
		if err == nil && saved.key != key {
			err = errWrongAccount
		}
		if err != nil {
			return fmt.Errorf("resolver_preload of %s: %w", key, err)
		}
	}
	return nil
}
