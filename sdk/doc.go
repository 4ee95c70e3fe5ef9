// Package sdk embeds the sources of the SDK's packages and guest kits. "trellis plugin new" copies them into a new
// project, so that it builds without network access.
package sdk
