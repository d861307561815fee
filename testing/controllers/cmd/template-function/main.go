// A composition function for Crossplane that stands in for function-go-templating, which comes as an image.
// It renders an inline template.
//
// Usage: template-function ADDRESS CERTIFICATE KEY
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"log"
	"net"
	"os"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	fn "github.com/crossplane/crossplane/v2/proto/fn/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/structpb"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

const annotation = "gotemplating.fn.crossplane.io/"

type function struct {
	fn.UnimplementedFunctionRunnerServiceServer
}

func (function) RunFunction(_ context.Context, request *fn.RunFunctionRequest) (*fn.RunFunctionResponse, error) {
	text, err := render(request)
	if err != nil {
		return nil, err
	}
	resources := map[string]*fn.Resource{}
	for document := range bytes.SplitSeq(text, []byte("\n---\n")) {
		object := &unstructured.Unstructured{}
		if err := yaml.Unmarshal(document, object); err != nil {
			return nil, err
		}
		notes := object.GetAnnotations()
		object.SetAnnotations(nil)
		resource := &fn.Resource{Ready: fn.Ready_READY_FALSE}
		if notes[annotation+"ready"] == "True" {
			resource.Ready = fn.Ready_READY_TRUE
		}
		if resource.Resource, err = structpb.NewStruct(object.Object); err != nil {
			return nil, err
		}
		resources[notes[annotation+"composition-resource-name"]] = resource
	}
	return &fn.RunFunctionResponse{Desired: &fn.State{Resources: resources}}, nil
}

func render(request *fn.RunFunctionRequest) ([]byte, error) {
	var data map[string]any
	if err := json.Unmarshal([]byte(protojson.Format(request)), &data); err != nil {
		return nil, err
	}
	source, _, _ := unstructured.NestedString(data, "input", "inline", "template")
	parsed, err := template.New("inline").Funcs(sprig.TxtFuncMap()).Parse(source)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = parsed.Execute(&text, data)
	return text.Bytes(), err
}

func main() {
	tls, err := credentials.NewServerTLSFromFile(os.Args[2], os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer(grpc.Creds(tls))
	fn.RegisterFunctionRunnerServiceServer(server, function{})
	log.Fatal(server.Serve(listener))
}
