package gpucheck

import (
	"strings"
	"testing"
)

func TestAdviceFitsDriverAndGPU(t *testing.T) {
	const pip = "'/my env/python' -m pip install "
	newest := torchBuild{Version: "2.16.0", CUDA: "13.2"}
	for _, c := range []struct {
		on        platform
		installed torchBuild
		expected  string
	}{
		{platform{13, 90, false}, torchBuild{}, pip + "torch"},
		{platform{13, 90, false}, torchBuild{Version: "2.16.0+cpu"}, pip + "--force-reinstall torch"},
		{platform{12, 75, false}, torchBuild{}, pip + "'torch<2.11'"},
		{platform{12, 75, false}, newest, pip + "--force-reinstall 'torch<2.11'"},
		{
			platform{12, 75, false}, torchBuild{Version: "2.16.0", CUDA: "13.2", Companions: []string{"torchvision", "torchaudio"}},
			pip + "--force-reinstall 'torch<2.11' torchvision torchaudio  #",
		},
		{platform{}, newest, pip + "--force-reinstall 'torch<2.11'"},
		{platform{13, 60, false}, newest, pip + "--force-reinstall 'torch<2.8'"},
		{platform{13, 90, false}, newest, "check nvidia-smi"},
		{platform{12, 90, true}, newest, installDriver},
		{platform{11, 0, false}, newest, installDriver},
	} {
		if got := c.on.adviseOnTorch("/my env/python", c.installed); !strings.HasPrefix(got, c.expected) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
