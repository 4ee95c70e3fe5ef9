package oci

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"github.com/trellismq/trellis/sdk/textfile"
)

// dockerCredential looks a registry up in Docker's configuration. It runs only when a registry asks for credentials.
func dockerCredential(ctx context.Context, host string) (auth.Credential, error) {
	folder := os.Getenv("DOCKER_CONFIG")
	if folder == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return auth.EmptyCredential, nil // there is no file, and public repositories need none
		}
		folder = filepath.Join(home, ".docker")
	}
	store, err := openCredentials(filepath.Join(folder, "config.json"))
	if err != nil {
		return auth.EmptyCredential, err
	}
	return credentials.Credential(store)(ctx, host)
}

func openCredentials(path string) (credentials.Store, error) {
	store, loadErr := credentials.NewStore(path, credentials.StoreOptions{})
	if loadErr == nil {
		return store, nil
	}
	// The library reads only plain UTF-8, but an editor may have saved the file with a byte-order mark.
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("reading Docker's credentials: %w", err)
	}
	decoded, err := credentials.NewMemoryStoreFromDockerConfig(text)
	if err != nil {
		return nil, fmt.Errorf("reading Docker's credentials: %w", loadErr)
	}
	return decoded, nil
}
