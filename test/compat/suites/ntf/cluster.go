package ntf

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/synadia-io/orbit.go/ntf/api"
)

// routesPerServer is the default pool and the route of the system account.
const routesPerServer = 4

// cluster starts a cluster, and returns when its mesh is complete.
func (s *Service) cluster(r api.CreateClusterRequest) (*api.CreateResponse, error) {
	s.mu.Lock()
	s.created++
	id := fmt.Sprintf("c%d", s.created)
	s.mu.Unlock()
	d := description{Dir: filepath.Join(s.dir, id), JetStream: r.JetStream, Advertise: s.host, Snippets: r.Snippets}
	if err := os.Mkdir(d.Dir, 0o700); err != nil {
		return nil, err
	}
	material, err := d.secure(r.TLS)
	if err != nil {
		return nil, err
	}
	for range r.Servers {
		port, err := freePort()
		if err != nil {
			return nil, err
		}
		d.Routes = append(d.Routes, port)
	}
	response := &api.CreateResponse{ID: id, Description: r.Description, Kind: "cluster", TLS: material}
	var members []*server
	for i, port := range d.Routes {
		d.Name, d.RoutePort = fmt.Sprintf("%s-n%d", id, i+1), port
		d.Dir = filepath.Join(s.dir, d.Name)
		if err := os.Mkdir(d.Dir, 0o700); err != nil {
			return nil, err
		}
		launched, err := launch(d)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		s.servers[d.Name] = launched
		s.mu.Unlock()
		members = append(members, launched)
		response.Servers = append(response.Servers, &api.ManagedServer{
			Name: d.Name, Cluster: clusterName, Port: launched.described.Port, Ports: launched.described.Ports,
			Running: true,
		})
	}
	return response, awaitMesh(members)
}

func awaitMesh(members []*server) error {
	deadline := time.Now().Add(patience)
	for _, member := range members {
		for member.routes.Load() < int64(routesPerServer*(len(members)-1)) {
			if time.Now().After(deadline) {
				return fmt.Errorf("%s has %d routes after %s", member.described.Name, member.routes.Load(), patience)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
	return nil
}
