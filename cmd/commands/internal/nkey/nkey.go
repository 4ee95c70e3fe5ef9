package nkey

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/nats-io/nkeys"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

const defaultAttempts = 10_000_000

// errNothingToDo means that no flag selects an operation.
var errNothingToDo = usage.Errorf("one of -gen, -sign, -verify and -inkey with -pubout is needed")

// errEntropyUnused means that -e was given without -gen.
var errEntropyUnused = usage.Errorf("-e is used only together with -gen")

// Command returns the command nkey.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "nkey",
		Usage: "make nkeys, sign and verify with them",
		UsageText: "trellis nkey -gen user [-alg ALGORITHM] [-pubout]\ntrellis nkey -inkey SEED -pubout\n" +
			"trellis nkey -sign FILE -inkey SEED\n" +
			"trellis nkey -verify FILE -sigfile SIGNATURE [-inkey SEED | -pubin PUBLIC]",
		Description: `An nkey is an Ed25519 or ML-DSA key (a curve key: X25519 or X-Wing). Its seed, which begins ` +
			`with S, is the secret; the public key stands in configurations.
A file that is called - is standard input.`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "gen",
				Usage: "make a key of this `TYPE`: user, account, server, cluster, operator, curve (or x25519)",
			},
			&cli.StringFlag{
				Name: "alg",
				Usage: "`ALGORITHM` for -gen: ed25519 (default), ml-dsa-44, ml-dsa-65 or ml-dsa-87; " +
					"of a curve key, x25519 (default) or xwing-ml-dsa-44",
			},
			&cli.BoolFlag{Name: "pubout", Usage: "print the public key: of the key made, or of the one in -inkey"},
			&cli.StringFlag{Name: "inkey", TakesFile: true, Usage: "`FILE` with a seed"},
			&cli.StringFlag{Name: "pubin", TakesFile: true, Usage: "`FILE` with a public key"},
			&cli.StringFlag{Name: "sign", TakesFile: true, Usage: "sign `FILE` with the seed in -inkey"},
			&cli.StringFlag{
				Name:      "verify",
				TakesFile: true,
				Usage:     "verify `FILE` with the key in -inkey or -pubin and the signature in -sigfile",
			},
			&cli.StringFlag{Name: "sigfile", TakesFile: true, Usage: "`FILE` with a signature"},
			&cli.StringFlag{Name: "e", TakesFile: true, Usage: "`FILE` that randomness is read from, for -gen"},
			&cli.StringFlag{Name: "pre", Usage: "search for a public key with `LETTERS` after its first character"},
			&cli.IntFlag{Name: "maxpre", Value: defaultAttempts, Usage: "give up the search after `N` keys"},
			&cli.BoolFlag{Name: "v", Hidden: true, Usage: "show the version"},
		},
		Action: run,
	}
}

func run(ctx context.Context, cmd *cli.Command) error {
	f := files{stdin: cmd.Root().Reader}
	out := cmd.Root().Writer
	switch {
	case cmd.Bool("v"):
		_, err := fmt.Fprintln(out, "nk version trellis")
		return err
	case cmd.String("gen") != "":
		return generate(ctx, cmd, out)
	case cmd.String("e") != "":
		return errEntropyUnused
	case cmd.IsSet("alg"):
		return usage.Errorf("-alg is used only together with -gen")
	case cmd.String("sign") != "":
		return sign(out, f, cmd.String("sign"), cmd.String("inkey"))
	case cmd.String("verify") != "":
		return verify(out, f, cmd.String("verify"), cmd.String("sigfile"), cmd.String("inkey"), cmd.String("pubin"))
	case cmd.String("inkey") != "" && cmd.Bool("pubout"):
		return derive(out, f, cmd.String("inkey"))
	}
	return errNothingToDo
}

// key is a private key. Unlike nkeys.KeyPair it has no Sign, which curve keys do not support.
type key interface {
	Seed() ([]byte, error)
	PublicKey() (string, error)
}

// types lists the key types of -gen.
var types = map[string]nkeys.PrefixByte{
	"user":     nkeys.PrefixByteUser,
	"account":  nkeys.PrefixByteAccount,
	"server":   nkeys.PrefixByteServer,
	"cluster":  nkeys.PrefixByteCluster,
	"operator": nkeys.PrefixByteOperator,
	"curve":    nkeys.PrefixByteCurve,
	"x25519":   nkeys.PrefixByteCurve,
}

func generate(ctx context.Context, cmd *cli.Command, out io.Writer) error {
	kind, known := types[cmd.String("gen")]
	if !known {
		return usage.Errorf("unknown key type %q, want user, account, server, cluster, operator or curve",
			cmd.String("gen"))
	}
	algorithm, err := algorithmOf(kind, cmd.String("alg"))
	if err != nil {
		return err
	}
	entropy := rand.Reader
	if name := cmd.String("e"); name != "" {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		entropy = file
	}
	letters := cmd.String("pre")
	if letters != "" && algorithm.IsPostQuantum() {
		return usage.Errorf("-pre cannot be used with %s, because the first letters name the algorithm", algorithm)
	}
	create := func() (key, error) { return nkeys.CreatePairWithAlgAndRand(kind, algorithm, entropy) }
	k, err := search(ctx, create, letters, cmd.Int("maxpre"))
	if err != nil {
		return err
	}
	seed, err := k.Seed()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s\n", seed)
	if cmd.Bool("pubout") || letters != "" {
		return printPublic(out, k)
	}
	return nil
}

// algorithmOf returns the algorithm that -alg names for a type of key.
func algorithmOf(kind nkeys.PrefixByte, name string) (nkeys.Alg, error) {
	choices := []nkeys.Alg{nkeys.AlgEd25519, nkeys.AlgMLDSA44, nkeys.AlgMLDSA65, nkeys.AlgMLDSA87}
	if kind == nkeys.PrefixByteCurve {
		choices = []nkeys.Alg{nkeys.AlgX25519, nkeys.AlgXWingMLDSA44}
	}
	plain := strings.NewReplacer("-", "").Replace // nsc writes mldsa44
	for _, choice := range choices {
		if name == "" || strings.EqualFold(plain(name), plain(choice.String())) {
			return choice, nil
		}
	}
	return nkeys.AlgUnknown, usage.Errorf("unknown algorithm %q for this type of key, want one of %v", name, choices)
}

func printPublic(out io.Writer, k key) error {
	public, err := k.PublicKey()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, public)
	return err
}

// derive prints the public key of a seed.
func derive(out io.Writer, f files, seed string) error {
	text, err := f.key(seed)
	if err != nil {
		return err
	}
	defer wipe(text)
	k, err := nkeys.FromSeed(text)
	if err != nil {
		return fmt.Errorf("%s: %w", seed, err)
	}
	return printPublic(out, k)
}
