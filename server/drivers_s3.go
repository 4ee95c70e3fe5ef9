//go:build !slim

package server

import (
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/objects/s3"
)

func s3Driver() object.Driver { return s3.Driver{} }
