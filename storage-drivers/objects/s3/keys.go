package s3

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// processTimeout bounds a credential_process. All requests of the store wait for it.
const processTimeout = 30 * time.Second

// ownProvider returns the provider of a profile's own credentials: its keys, else SSO, else its credential_process.
func (r *roleResolver) ownProvider(p profile) (credentials.Provider, error) {
	switch {
	case (p[accessKey] == "") != (p[secretKey] == ""):
		return nil, fmt.Errorf("%s and %s must both be set", accessKey, secretKey)
	case p[accessKey] == "" && ssoSettings(p) != "":
		return r.signOn(p, r.cc)
	case p[accessKey] == "" && p[processKey] != "":
		return runCredentialProcess(splitWords(p[processKey]), processTimeout)
	}
	return newFixedProvider(p[accessKey], p[secretKey], p[tokenKey], time.Time{}), nil
}

// runCredentialProcess returns the credentials that a command prints.
func runCredentialProcess(command []string, timeout time.Duration) (credentials.Provider, error) {
	if len(command) == 0 {
		return nil, fmt.Errorf("%s names no program", processKey)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	process := exec.CommandContext(ctx, command[0], command[1:]...)
	process.WaitDelay = time.Second // a child of the command may keep its output open
	output, err := process.Output()
	if errors.Is(err, exec.ErrWaitDelay) { // the command itself has succeeded
		err = nil
	}
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("%s has not finished within %v", processKey, timeout)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", processKey, err)
	}
	var printed struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 *string
	}
	if err := json.Unmarshal(output, &printed); err != nil {
		return nil, fmt.Errorf("the output of %s: %w", processKey, err)
	}
	if printed.AccessKeyID == "" || printed.SecretAccessKey == "" {
		return nil, fmt.Errorf("%s has printed no AccessKeyId or no SecretAccessKey", processKey)
	}
	var expiration time.Time
	if printed.Expiration != nil {
		expiration, err = parseExpiration(*printed.Expiration)
	}
	if err != nil {
		return nil, fmt.Errorf("the output of %s: %w", processKey, err)
	}
	return newFixedProvider(printed.AccessKeyID, printed.SecretAccessKey, printed.SessionToken, expiration), nil
}

// fixedProvider has credentials that have been read already. Without an expiration they count as expired, so that each
// request reads their source again and rotated keys apply at once.
type fixedProvider struct {
	credentials.Expiry
	value credentials.Value
}

func newFixedProvider(key, secret, token string, expiration time.Time) *fixedProvider {
	f := &fixedProvider{value: credentials.Value{
		AccessKeyID: key, SecretAccessKey: secret, SessionToken: token,
		Expiration: expiration, SignerType: credentials.SignatureV4,
	}}
	if !expiration.IsZero() {
		f.SetExpiration(expiration, credentials.DefaultExpiryWindow)
	}
	return f
}

// RetrieveWithCredContext implements [credentials.Provider].
func (f *fixedProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return f.value, nil
}

// Retrieve implements [credentials.Provider].
func (f *fixedProvider) Retrieve() (credentials.Value, error) { return f.value, nil }
