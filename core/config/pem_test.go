package config

import (
	"encoding/asn1"
	"encoding/pem"
	"math/rand/v2"
	"strings"
	"testing"
)

func pemBlock(t testing.TB, size int) string {
	der, err := asn1.Marshal(make([]byte, size))
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestPEMIsDamagedWhereverABlockIsCut(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		lineEnd := []string{"\n", "\r\n"}[random.IntN(2)]
		comment := []string{"", "\n", "subject=CN=a\n", "# CA\n", "-----\n"}[random.IntN(5)]
		before := strings.Repeat(comment+pemBlock(t, random.IntN(200)), random.IntN(3)) + comment
		before = strings.ReplaceAll(before, "\n", lineEnd)
		last := strings.TrimSpace(strings.ReplaceAll(pemBlock(t, random.IntN(200)), "\n", lineEnd))
		if isDamagedPEM([]byte(before + last + lineEnd)) {
			t.Fatalf("%q is damaged", before+last+lineEnd)
		}
		for size := range len(last) + 1 {
			text, want := before+last[:size], size > 0 && size < len(last)
			if isDamagedPEM([]byte(text)) != want {
				t.Fatalf("%q: want damaged = %v", text, want)
			}
		}
	}
}

func TestPEMIsDamagedOnlyIfABlockIsLostByMistake(t *testing.T) {
	t.Parallel()
	whole := pemBlock(t, 200)
	lines := strings.SplitAfter(whole, "\n")
	prefixed := func(prefix string) string { return prefix + strings.Join(lines, prefix) }
	for name, c := range map[string]struct {
		last    string
		damaged bool
	}{
		"joined without a line end": {strings.TrimSpace(whole) + whole, true},
		"cut before another block":  {whole[:100] + whole, true},
		"a line is missing":         {strings.Replace(whole, lines[2], "", 1), true},
		"indented":                  {prefixed("  "), true},
		"commented out":             {prefixed("# "), false},
		"a key":                     {string(pem.EncodeToMemory(&pem.Block{Type: "KEY", Bytes: []byte("a")})), false},
	} {
		if isDamagedPEM([]byte(whole+c.last)) != c.damaged {
			t.Errorf("%s: want damaged = %v", name, c.damaged)
		}
	}
}

func FuzzDamagedPEM(f *testing.F) {
	whole := pemBlock(f, 100)
	f.Add(whole)
	f.Add(whole[:50])
	f.Add("# " + whole)
	f.Fuzz(func(t *testing.T, before string) {
		if !isDamagedPEM([]byte(before + "\n" + whole[:50])) {
			t.Error("a cut block is not noticed")
		}
	})
}
