// Package s3 is the object driver for Amazon S3 and services with its API. README.md lists what it relies on.
package s3
