// Package s3test provides S3 services for tests: a [Fake] that can be made to fail, and a real [MinIO] server.
package s3test
