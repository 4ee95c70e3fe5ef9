package passwd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math/big"
	"os"

	"github.com/urfave/cli/v3"
	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

const (
	defaultCost = 11
	// generatedLength is the length of a random password: more than 128 bits.
	generatedLength = 22
	alphabet        = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!@#%^&*()"
	// weakLength is the length below which a password gets a warning.
	weakLength = 10
	// maxLength is the most bytes of a password that bcrypt uses.
	maxLength = 72
)

var (
	errDiffer  = errors.New("the passwords do not match")
	errTooLong = fmt.Errorf("the password exceeds bcrypt's limit of %d bytes", maxLength)
)

// Command returns the command passwd.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "passwd",
		Usage: "make a password and its bcrypt hash",
		Description: `Without flags a random password is made. The hash takes the place of the password in a ` +
			`configuration file:

   authorization { user: alice, password: "$2a$11$..." }

With -p the password is asked for, twice and without showing it. When the input is no terminal, it is the first line.`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "p", Usage: "hash a password that is typed in, or read from standard input"},
			&cli.IntFlag{
				Name:  "c",
				Value: defaultCost,
				Usage: fmt.Sprintf("bcrypt `COST`, %d to %d; each step doubles the time of a check",
					bcrypt.MinCost, bcrypt.MaxCost),
			},
		},
		Action: run,
	}
}

func run(ctx context.Context, cmd *cli.Command) error {
	cost := cmd.Int("c")
	if cost < bcrypt.MinCost || cost > bcrypt.MaxCost {
		return usage.Errorf("the cost must be %d to %d, not %d", bcrypt.MinCost, bcrypt.MaxCost, cost)
	}
	out, errs := cmd.Root().Writer, cmd.Root().ErrWriter
	var password string
	var err error
	if cmd.Bool("p") {
		password, err = prompt(ctx, terminal.NewSecrets(cmd.Root().Reader, out))
	} else {
		password, err = random()
	}
	if err != nil {
		return err
	}
	if len(password) > maxLength {
		return errTooLong
	}
	if len(password) < weakLength {
		fmt.Fprintf(errs, "warning: a password of less than %d characters is easily guessed\n", weakLength)
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if err != nil {
		return fmt.Errorf("hashing: %w", err)
	}
	if !cmd.Bool("p") {
		if hasInput(cmd.Root().Reader) {
			fmt.Fprintln(errs, "warning: this is a random password; to hash the one on standard input, add -p")
		}
		fmt.Fprintf(out, "pass: %s\n", password)
	}
	fmt.Fprintf(out, "bcrypt hash: %s\n", hash)
	return nil
}

// hasInput reports whether something was piped into the command. Without -p it must neither read nor refuse that,
// because the input may belong to a shell's loop that makes a password for each line.
func hasInput(in io.Reader) bool {
	file, ok := in.(*os.File)
	return ok && !terminal.Is(in) && unreadBytes(file) > 0
}

// prompt reads a password twice. Input that is not a terminal may supply it only once.
func prompt(ctx context.Context, secrets *terminal.Secrets) (string, error) {
	password, err := secrets.Read(ctx, "Enter Password: ")
	if err != nil {
		return "", fmt.Errorf("reading the password: %w", err)
	}
	again, err := secrets.Read(ctx, "Reenter Password: ")
	switch {
	case errors.Is(err, io.EOF) && !secrets.Typed():
		return password, nil
	case err != nil:
		return "", fmt.Errorf("reading the password: %w", err)
	case again != password:
		return "", errDiffer
	}
	return password, nil
}

// random generates a password that needs no escaping inside quotes, in a shell or a configuration file.
func random() (string, error) {
	password := make([]byte, generatedLength)
	for i := range password {
		n, err := rand.Int(rand.Reader, big.NewInt(int64(len(alphabet))))
		if err != nil {
			return "", fmt.Errorf("generating a password: %w", err)
		}
		password[i] = alphabet[n.Int64()]
	}
	return string(password), nil
}
