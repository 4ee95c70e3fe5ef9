package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// maskScript does what the reference go_mask does.
const maskScript = `export default function (msg) {
  const order = msg.json();
  order.card = "****";
  return { json: order };
}
`

func scriptRow() transformRow {
	return transformRow{
		name: "script that masks a member", reference: "go_mask", floor: 3.5, aim: 1.5,
		transform: byScript("mask.ts", maskScript),
	}
}

// byScript is a script in a file of that name.
func byScript(name, source string) place {
	return func(_ context.Context, dir string) (string, error) {
		path := filepath.Join(dir, name)
		return fmt.Sprintf("script: %q", path), os.WriteFile(path, []byte(source), 0o600)
	}
}
