# docs/design/libraries.md says which libraries stay behind, and why.
version: 2
updates:
  - package-ecosystem: gomod
    # The other modules replace the product with this checkout, so their go.mod must follow the first.
    directories:
      - /
      - /examples/module-line
      - /examples/storage-bbolt
      - /test/compat/differential
      - /test/compat/schemas
    schedule:
      interval: weekly
    groups:
      go:
        patterns: ["*"]
    ignore:
      - dependency-name: github.com/hashicorp/raft
        update-types: ["version-update:semver-minor"]
      - dependency-name: github.com/nats-io/jwt/v2
        versions: [">= 2.10"]
      - dependency-name: github.com/nats-io/nkeys
        versions: [">= 1.0"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
