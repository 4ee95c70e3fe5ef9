// Package admin declares the administrative requests that Trellis adds to those of nats-server. A server answers them
// on its admin socket and, as $SYS.REQ.SERVER.<id>.<verb>, in the system account.
//
// A [Verb] has the name of a request and the module that serves it. All verbs are in this package, so that a program
// without the module can name it. The types of the request and its response are declared beside those types, because
// the core must not link the modules' packages:
//
//	var Check = admin.Define[Request, Result](admin.Doctor)
//
//	endpoint := system.About(doctor.Check.Serve(s.answer))
//	result, err := doctor.Check.Ask(ctx, conn, request)
package admin
