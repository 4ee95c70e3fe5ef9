package s3

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

const processKey = "credential_process"

// processTimeout bounds a credential_process. All requests of the store wait for it.
const processTimeout = 30 * time.Second

// credentialProcess runs the command of a profile. The SDK's provider would put the command's output, with its secrets,
// into errors and into the server's standard error. It also needs a shell, and refuses most forms of an Expiration.
type credentialProcess struct {
	command string // escaped by commandEscaper
	timeout time.Duration
}

// Retrieve implements [aws.CredentialsProvider].
func (p credentialProcess) Retrieve(ctx context.Context) (aws.Credentials, error) {
	output, err := p.run(ctx)
	if err != nil {
		return aws.Credentials{}, err
	}
	var printed struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 *string
	}
	if err := json.Unmarshal(output, &printed); err != nil {
		return aws.Credentials{}, fmt.Errorf("the output of %s: %w", processKey, err)
	}
	if printed.AccessKeyID == "" || printed.SecretAccessKey == "" {
		return aws.Credentials{}, fmt.Errorf("%s has printed no AccessKeyId or no SecretAccessKey", processKey)
	}
	found := aws.Credentials{
		AccessKeyID: printed.AccessKeyID, SecretAccessKey: printed.SecretAccessKey, SessionToken: printed.SessionToken,
		CanExpire: printed.Expiration != nil,
	}
	if found.CanExpire {
		found.Expires, err = parseExpiration(*printed.Expiration)
	}
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("the output of %s: %w", processKey, err)
	}
	return found, nil
}

// run returns the output of the command.
func (p credentialProcess) run(ctx context.Context) ([]byte, error) {
	line, err := url.PathUnescape(p.command)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", processKey, err)
	}
	command := splitWords(line)
	if len(command) == 0 {
		return nil, fmt.Errorf("%s names no program", processKey)
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	process := exec.CommandContext(ctx, command[0], command[1:]...)
	process.WaitDelay = time.Second // a child of the command may keep its output open
	output, err := process.Output()
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // the command itself has succeeded
		return output, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%s has not finished within %v", processKey, p.timeout)
	}
	return nil, fmt.Errorf("%s: %w", processKey, err)
}
