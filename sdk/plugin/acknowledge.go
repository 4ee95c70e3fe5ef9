package plugin

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

// This file implements proto.AcknowledgeHeader for a plugin that listens.

// acknowledge sends the header of the response at once, if the broker waits for that.
func (s *server) acknowledge(stream grpc.ServerStream) error {
	if len(metadata.ValueFromIncomingContext(stream.Context(), proto.AcknowledgeHeader)) == 0 {
		return nil
	}
	return stream.SendHeader(metadata.Pairs(proto.AcknowledgeHeader, s.id))
}

// admit is a grpc.StreamServerInterceptor. It refuses a call for a driver of another process, and acknowledges the
// others.
func (s *server) admit(
	service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler,
) error {
	if info.FullMethod == pluginpb.Plugin_Open_FullMethodName { // which has more to put into the header
		return handler(service, stream)
	}
	if len(metadata.ValueFromIncomingContext(stream.Context(), proto.InstanceHeader)) > 0 {
		if _, err := s.lookup(stream.Context()); err != nil {
			return err
		}
	}
	if err := s.acknowledge(stream); err != nil {
		return err
	}
	return handler(service, stream)
}

// asStreams registers unary methods as streams, which is the same on the wire. gRPC would run the interceptor of a
// unary method only after the request has arrived, which is too late for an acknowledgement.
type asStreams struct{ grpc.ServiceRegistrar }

func (r asStreams) RegisterService(service *grpc.ServiceDesc, implementation any) {
	converted := *service
	converted.Methods = nil
	converted.Streams = slices.Clone(service.Streams)
	for _, method := range service.Methods {
		serve := func(implementation any, stream grpc.ServerStream) error {
			response, err := method.Handler(implementation, stream.Context(), stream.RecvMsg, nil)
			if err != nil {
				return err
			}
			return stream.SendMsg(response)
		}
		converted.Streams = append(converted.Streams,
			grpc.StreamDesc{StreamName: method.MethodName, Handler: serve, ClientStreams: true})
	}
	r.ServiceRegistrar.RegisterService(&converted, implementation)
}

// health answers the broker's health checks. Without the service, they would not pass through admit.
type health struct {
	grpc_health_v1.UnimplementedHealthServer
}

func (health) Check(context.Context, *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	return &grpc_health_v1.HealthCheckResponse{Status: grpc_health_v1.HealthCheckResponse_SERVING}, nil
}
