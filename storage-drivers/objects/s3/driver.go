package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync/atomic"

	"github.com/minio/minio-go/v7"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/httpclient"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/storage/object"
)

// attempts is how often the client sends a request that fails or is throttled. A reader should soon learn the cause.
const attempts = 3

// Driver opens buckets.
type Driver struct{}

// Describe returns the driver's name and options.
func (Driver) Describe() object.Description { return object.Description{Name: "s3", Options: table} }

// Open returns the bucket without making a request.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (object.Bucket, error) {
	endpoint, err := parseEndpoint(endpointOption.Get(settings))
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(endpoint.Scheme == "https", caFileOption.Get(settings))
	if err != nil {
		return nil, err
	}
	b := &bucket{name: bucketOption.Get(settings), endpoint: endpoint, transport: transport}
	client, err := b.newClient(settings)
	if err != nil {
		return nil, err
	}
	b.client.Store(client)
	return b, nil
}

func (b *bucket) newClient(settings *option.Settings) (*minio.Core, error) {
	options := &minio.Options{
		Creds: credentialsOf(settings), Secure: b.endpoint.Scheme == "https", Transport: b.transport,
		MaxRetries: attempts,
		Region:     regionOf(settings),
	}
	if pathStyleOption.Get(settings) {
		options.BucketLookup = minio.BucketLookupPath
	} else if settings.Has("path_style") {
		options.BucketLookup = minio.BucketLookupDNS
	}
	client, err := minio.NewCore(b.endpoint.Host, options)
	if err != nil {
		return nil, fmt.Errorf("endpoint %s: %w", b.endpoint, err)
	}
	return client, nil
}

// ReloadCredentials prepares a client that takes its credentials from the settings, or from their source again.
func (b *bucket) ReloadCredentials(_ context.Context, settings *option.Settings) (commit func(), err error) {
	client, err := b.newClient(settings)
	if err != nil {
		return nil, err
	}
	return func() { b.client.Store(client) }, nil
}

func newTransport(secure bool, caFile string) (*httpclient.Transport, error) {
	template, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	template.MaxIdleConnsPerHost = 48
	if !secure {
		return httpclient.NewTransport(template, tlsoption.Files{})
	}
	return httpclient.NewTransport(template, tlsoption.Files{CA: caFile})
}

type bucket struct {
	client    atomic.Pointer[minio.Core]
	name      string
	endpoint  *url.URL
	transport *httpclient.Transport
}

// Put implements [object.Bucket]. The service verifies the SHA-256 sum, which is part of the signature. A bucket with
// Object Lock demands the MD5 sum as well.
func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	shaSum, md5Sum := sha256.Sum256(data), md5.Sum(data)
	options := minio.PutObjectOptions{DisableContentSha256: true} // that is, not chunk by chunk
	_, err := b.client.Load().PutObject(ctx, b.name, key, bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(shaSum[:]), options)
	return b.explain(err)
}

// Get implements [object.Bucket].
func (b *bucket) Get(ctx context.Context, key string, offset int64, p []byte) (int, error) {
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+int64(len(p))-1))
	body, info, header, err := b.client.Load().GetObject(ctx, b.name, key, options)
	switch answer := minio.ToErrorResponse(err); {
	case err == nil:
	case answer.Code == minio.NoSuchKey && answer.XMLName.Local != "":
		// The client gives that code to any status 404, also to that of a proxy which has lost its route.
		return 0, fmt.Errorf("%w: %s in bucket %s", object.ErrNotFound, key, b.name)
	case answer.Code == minio.InvalidRange:
		return 0, nil
	default:
		return 0, b.explain(err)
	}
	defer body.Close()
	if offset == 0 && header.Get("Content-Range") == "" {
		n, err := readWhole(body, info.Size, p)
		return n, b.explain(err)
	}
	size, err := rangeSize(header.Get("Content-Range"), offset, len(p))
	if err != nil {
		return 0, b.explain(err)
	}
	n, err := io.ReadFull(body, p[:size])
	return n, b.explain(err)
}

// readWhole reads a whole object, with which a service may answer a range that covers it. size is -1 if it is unknown.
func readWhole(body io.Reader, size int64, p []byte) (int, error) {
	whole, err := io.ReadAll(io.LimitReader(body, int64(len(p))+1))
	switch {
	case err != nil:
		return 0, err
	case len(whole) > len(p):
		return 0, errors.New("the answer has more than the range that was asked for")
	case size >= 0 && size != int64(len(whole)):
		return 0, io.ErrUnexpectedEOF
	}
	return copy(p, whole), nil
}

// rangeSize returns the number of bytes in an answer to a request for wanted bytes from an offset.
func rangeSize(contentRange string, offset int64, wanted int) (int, error) {
	var first, last, total int64
	_, err := fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &total)
	if err != nil || first != offset || last < first || total <= last || last != min(offset+int64(wanted), total)-1 {
		return 0, fmt.Errorf("the answer has the range %q, not the one that was asked for", contentRange)
	}
	return int(last - first + 1), nil
}

// Delete implements [object.Bucket].
func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.client.Load().RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	if answer := minio.ToErrorResponse(err); answer.Code == minio.NoSuchKey && answer.XMLName.Local != "" {
		return nil
	}
	return b.explain(err)
}

// explain adds the bucket and the service's code to an error.
func (b *bucket) explain(err error) error {
	if err == nil {
		return nil
	}
	if answer, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return fmt.Errorf("bucket %s: %s (status %d): %w", b.name, answer.Code, answer.StatusCode, err)
	}
	return fmt.Errorf("bucket %s: %w", b.name, err)
}

// Close implements [object.Bucket].
func (b *bucket) Close() error {
	b.transport.CloseIdleConnections()
	return nil
}
