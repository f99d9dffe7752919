package pyproc

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var allRequests = []Request{
	DebugRequest{}, OpenRequest{}, ReferenceRequest{}, ModelRequest{}, ForgetRequest{}, forkRequest{}, waitRequest{},
	adoptRequest{}, OutdateRequest{},
	ListPartsRequest{}, FindPartsRequest{}, ChoosePartsRequest{}, SurveyRequest{}, RecountRequest{},
	InspectRequest{}, BindRequest{}, GradientRequest{}, EncodeRequest{}, ReadRequest{}, AddShardsRequest{},
	ServeFilesRequest{}, DivertWritesRequest{}, ExamineShardRequest{}, ExamineExamplesRequest{}, OmitExamplesRequest{},
	ForeseeRequest{}, BlankRequest{}, MeasureRequest{}, SettleRequest{}, ProcessorRequest{}, OfferFilesRequest{}, PlaceFilesRequest{},
	StartRequest{}, DryRunRequest{}, RowsRequest{}, UpdateRequest{}, HashRequest{}, HashTablesRequest{}, DumpRequest{},
	HashStateRequest{}, EvaluateHereRequest{}, LoadRequest{}, ConstantsRequest{}, EvaluateRequest{}, ExportRequest{},
	EmbedUsersRequest{}, EmbedItemsRequest{},
	UploadRequest{}, MeanRequest{}, FetchSumRequest{}, LoadVectorsRequest{}, SaveVectorsRequest{}, HashVectorsRequest{}, UpdateVectorsRequest{},
}

// pythonType is what testdata/requests.py says about a type.
type pythonType struct {
	Kind     string
	Element  *pythonType           // of a list or a dict
	Fields   map[string]pythonType // of a TypedDict
	Required []string
}

// TestRequestsMatchPython compares each request with the annotation of the method that answers it.
func TestRequestsMatchPython(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), pythontest.NumPy(t), "-B", "testdata/requests.py", "../../python")
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	var methods map[string]pythonType
	if err == nil {
		err = json.Unmarshal(text, &methods)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, request := range allRequests {
		var sent struct{ Op string }
		if text, err := encodeRequest(request); err != nil || json.Unmarshal(text, &sent) != nil {
			t.Errorf("%T is sent as %s: %v", request, text, err)
		}
		if want, found := methods[sent.Op]; found {
			compareTypes(t, sent.Op, reflect.TypeOf(request), want)
		} else {
			t.Errorf("%T: Python has no method %q, or another request has it too", request, sent.Op)
		}
		delete(methods, sent.Op)
	}
	if len(methods) > 0 {
		t.Errorf("no request for the methods %q", slices.Sorted(maps.Keys(methods)))
	}
}

func compareTypes(t *testing.T, path string, got reflect.Type, want pythonType) {
	if got.Kind() == reflect.Pointer {
		got = got.Elem()
	}
	if want.Kind == "any" || got.Implements(reflect.TypeFor[json.Marshaler]()) {
		return
	}
	switch kind := pythonKind(got); {
	case kind == "TypedDict" && want.Kind == "dict" && want.Element.Kind == "any":
	case kind != want.Kind:
		t.Errorf("%s is a %v in Go, and a %s in Python", path, got, want.Kind)
	case want.Element != nil:
		compareTypes(t, path+"[]", got.Elem(), *want.Element)
	case kind == "TypedDict":
		compareFields(t, path, got, want)
	}
}

func compareFields(t *testing.T, path string, got reflect.Type, want pythonType) {
	unsent := maps.Clone(want.Fields)
	for _, f := range reflect.VisibleFields(got) {
		name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Type == reflect.TypeFor[Attachments]() {
			name = "attached"
		} else if f.Anonymous || name == "-" {
			continue
		}
		switch field, found := want.Fields[name]; {
		case !found:
			t.Errorf("%s: Python lacks the field %q (%s)", path, name, f.Name)
		case option != "" && slices.Contains(want.Required, name):
			t.Errorf("%s.%s has %s, and Python requires it", path, name, option)
		case name != "attached":
			compareTypes(t, path+"."+name, f.Type, field)
		}
		delete(unsent, name)
	}
	if len(unsent) > 0 {
		t.Errorf("%s: Go lacks the fields %q", path, slices.Sorted(maps.Keys(unsent)))
	}
}

// pythonKind names what Python makes of the JSON of a type.
func pythonKind(typ reflect.Type) string {
	if zero := reflect.Zero(typ); zero.CanInt() || zero.CanUint() {
		return "int"
	} else if zero.CanFloat() {
		return "float"
	}
	return map[reflect.Kind]string{
		reflect.Bool: "bool", reflect.String: "str", reflect.Slice: "list", reflect.Map: "dict", reflect.Struct: "TypedDict",
	}[typ.Kind()]
}

// TestPaces: a fast request does not shorten the timeout of a slower kind with the same operation.
func TestPaces(t *testing.T) {
	const hang = time.Second
	given, p := StepTimeout(time.Minute, hang), paces{}
	for _, c := range []struct{ fast, slow Request }{
		{GradientRequest{}, GradientRequest{Joint: true}},
		{UpdateRequest{}, UpdateRequest{Check: true}},
	} {
		p.record(paceKey(c.fast), time.Millisecond)
		if got := p.shorten(paceKey(c.fast), given, hang).Limit; got != busyHangs*hang {
			t.Errorf("a known %s may take %v, want %v", paceKey(c.fast), got, busyHangs*hang)
		}
		if got := p.shorten(paceKey(c.slow), given, hang); got != given {
			t.Errorf("the first %s may take %v, want %v", paceKey(c.slow), got.Limit, given.Limit)
		}
	}
}
