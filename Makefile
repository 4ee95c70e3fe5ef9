# Short names for the usual commands. CONTRIBUTING.md says when to use which.

# The checks compile without cgo, so these commands share their build cache.
export CGO_ENABLED = 0

.PHONY: help build quick test integration lint fmt generate check full

help: ## list these targets
	@awk -F ':.*## ' '/^[a-z]+:/ { printf "make %-12s %s\n", $$1, $$2 }' Makefile

build: ## build the program as bin/trellis
	go build -o bin/ ./cmd/trellis

quick: ## test the core and the stream engine
	go test ./core/... ./plugins/streams/engine/...

test: ## run the tests of each package, and one of each use
	go test ./...

integration: ## run the tests of the whole product that need only Go
	go test -tags integration -timeout 30m ./test/... ./examples/...

lint: ## install the tools, and run the linters and type checkers
	bash .ci/run format lint vet staticcheck

fmt: ## format the Go sources
	git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 gofmt -w

generate: ## write the generated files again; needs Go, tar and zstd
	go run ./test/repo/protogen sdk/proto/plugin.proto sdk/proto/pluginpb
	go build -o bin/ ./cmd/trellis
	bin/trellis config docs > docs/reference/options.md
	bash cmd/commands/internal/plugin/scaffold/vendor.sh

check: ## run the gate, which every change must pass
	bash .ci/run

full: ## run or resume all that a release needs; FOR=30m limits the time
	bash .ci/run full $(if $(FOR),--for $(FOR))
