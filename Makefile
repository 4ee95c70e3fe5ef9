# Short names for the usual commands. CONTRIBUTING.md says when to use which.

# The checks compile without cgo, so these commands share their build cache.
export CGO_ENABLED = 0

.PHONY: help build quick test lint fmt check

help: ## list these targets
	@awk -F ':.*## ' '/^[a-z]+:/ { printf "make %-6s %s\n", $$1, $$2 }' Makefile

build: ## build the program as bin/trellis
	go build -o bin/ ./cmd/trellis

quick: ## test the core and the stream engine
	bash .ci/run quick

test: ## run all tests that need only Go
	go test ./...

lint: ## install the tools, and run the linters and type checkers
	bash .ci/run tools format vet staticcheck lint

fmt: ## format the Go sources
	git ls-files -z --cached --others --exclude-standard '*.go' | xargs -0 gofmt -w

check: ## install the tools, and run all that CI runs
	bash .ci/run
