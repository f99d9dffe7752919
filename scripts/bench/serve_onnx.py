"""A plain Python server with the model of a checkpoint in ONNX Runtime, to compare with `ringleader
serve --towers-only`. It answers {"user": ID} at POST /v1/recommend with the 10 best items.

  python serve_onnx.py --checkpoint RUN/store/step-... --data FOLDER [--port 7701] [--workers 2]
  ringleader bench serve --url http://127.0.0.1:7701 --data FOLDER

Needs fastapi, numpy, onnx, onnxruntime, pyarrow, safetensors and uvicorn. The data set needs durations and
has no surfaces, like that of `make demo`.
"""
import argparse, json, math, os, pathlib

import numpy as np
import onnx
import onnxruntime
import pyarrow.parquet as parquet
import uvicorn
from fastapi import FastAPI, HTTPException
from onnx import TensorProto, helper, numpy_helper
from pydantic import BaseModel
from safetensors.numpy import load_file

ABSOLUTE = np.array([900, 1800, 2700, 3600, 7200, 14400, 28800, 57600, 86400, 7 * 86400, 28 * 86400, 365 * 86400], np.float64)
RELATIVE = np.exp(np.linspace(0, math.log(28 * 86400), 32))


class Graph:
    """Builds an ONNX graph. Weights are named as in the checkpoint."""

    def __init__(self, weights):
        self.nodes, self.constants, self.weights = [], {}, weights

    def constant(self, name, value):
        self.constants[name] = numpy_helper.from_array(np.ascontiguousarray(value), name)
        return name

    def weight(self, name, transpose=False):
        return self.constant(name, self.weights[name].T if transpose else self.weights[name])

    def run(self, kind, *inputs, **attributes):
        output = f"{kind}{len(self.nodes)}"
        self.nodes.append(helper.make_node(kind, inputs, [output], **attributes))
        return output

    def linear(self, x, name):
        return self.run("Gemm", x, self.weight(name + ".weight", transpose=True), self.weight(name + ".bias"))

    def norm(self, x, name):
        return self.run("LayerNormalization", x, self.weight(name + ".weight"), self.weight(name + ".bias"), epsilon=1e-5)

    def tower(self, x, name):
        y = self.linear(self.run("Gelu", self.linear(x, name + ".up")), name + ".down")
        return self.run("LpNormalization", y, axis=-1, p=2)

    def encode_time(self, turns, logarithm, phase):
        phases = self.weights[phase].reshape(-1, 2)
        cos = self.run("Cos", self.run("Add", turns, self.constant(phase + ".cos", phases[:, 0])))
        sin = self.run("Sin", self.run("Add", turns, self.constant(phase + ".sin", phases[:, 1])))
        axis = self.constant("last", np.array([2]))
        pairs = self.run("Concat", self.run("Unsqueeze", cos, axis), self.run("Unsqueeze", sin, axis), axis=2)
        flat = self.run("Reshape", pairs, self.constant(phase + ".flat", np.array([0, phases.size])))
        return self.run("Concat", flat, logarithm, axis=1)

    def attention(self, x, name, heads, mask="mask", queries=None):
        """Returns the heads side by side, without the output map, for all tokens or the rows in queries."""
        width = self.weights[name + ".output.bias"].size
        qkv = self.run("Reshape", self.linear(x, name + ".qkv"), self.constant("heads", np.array([0, 3, heads, width // heads])))
        q, k, v = (self.run("Squeeze", self.run("Gather", qkv, self.constant(f"part{i}", np.array([i])), axis=1), self.constant("one", np.array([1]))) for i in range(3))
        if queries:
            q = self.run("Gather", q, queries)
        q, v = (self.run("Transpose", y, perm=[1, 0, 2]) for y in (q, v))
        k = self.run("Transpose", k, perm=[1, 2, 0])
        scores = self.run("Mul", self.run("MatMul", q, k), self.constant("scale", np.float32(1 / math.sqrt(width // heads))))
        if mask:
            scores = self.run("Add", scores, mask)
        y = self.run("MatMul", self.run("Softmax", scores, axis=-1), v)
        return self.run("Reshape", self.run("Transpose", y, perm=[1, 0, 2]), self.constant("flat", np.array([0, width])))

    def session(self, inputs, output):
        infos = [helper.make_tensor_value_info(name, kind, shape) for name, (kind, shape) in inputs.items()]
        graph = helper.make_graph(self.nodes, "user", infos, [helper.make_tensor_value_info(output, TensorProto.FLOAT, None)], list(self.constants.values()))
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1  # each worker process has one CPU
        text = helper.make_model(graph, opset_imports=[helper.make_opsetid("", 20)], ir_version=9).SerializeToString()
        return onnxruntime.InferenceSession(text, options, providers=["CPUExecutionProvider"])


class Recommender:
    def __init__(self, checkpoint, data, as_of):
        spec = json.loads((checkpoint / "job.json").read_text())["what"]["model"]
        weights = {}
        for part in sorted(checkpoint.glob("model-*.safetensors")):
            weights |= load_file(part)
        vectors = load_file(data / "item_vectors.safetensors")["vectors"].astype(np.float32)
        vectors *= np.float32(math.sqrt(vectors.shape[1]))
        self.window = spec["window"]
        self.user = self.build_user(weights, vectors, spec)
        items = Graph(weights)
        output = items.tower("vectors", "items")
        self.items = items.session({"vectors": (TensorProto.FLOAT, ["I", vectors.shape[1]])}, output).run(None, {"vectors": vectors})[0]
        self.ids = parquet.read_table(data / "items.parquet")["id"].to_pylist()
        self.past = {}
        until_ms = json.loads((data / "dataset.json").read_text())["cut_ms"] if as_of == "cut" else math.inf
        for part in sorted((data / "sequences").glob("part-*.parquet")):
            table = parquet.read_table(part)
            columns = [table[name].to_pylist() for name in ("user", "item", "time_ms", "action", "duration")]
            for user, *past in zip(*columns):
                if end := np.searchsorted(past[1], until_ms, "right"):
                    self.past[user] = [np.array(column[:end][-self.window :]) for column in past]

    def build_user(self, weights, vectors, spec):
        g = Graph(weights)
        parts = [g.run("Gather", g.constant("vectors", vectors), "item"), g.run("Gather", g.weight("embeddings.action.weight"), "action"), "duration"]
        inputs = {name: (TensorProto.INT64, ["T"]) for name in ("item", "action", "recency")}
        inputs |= {"duration": (TensorProto.FLOAT, ["T", 1]), "mask": (TensorProto.FLOAT, ["T", "T"])}
        for name, periods in ("absolute", ABSOLUTE), ("relative", RELATIVE), ("gap", RELATIVE):
            inputs |= {name: (TensorProto.FLOAT, ["T", periods.size]), name + "_log": (TensorProto.FLOAT, ["T", 1])}
            parts.append(g.encode_time(name, name + "_log", f"encodings.{name}_time.phase"))
        x = g.run("Add", g.linear(g.run("Concat", *parts, axis=1), "input"), g.run("Gather", g.weight("position.weight"), "recency"))
        for i in range(spec["layers"]):
            heads = g.attention(g.norm(x, f"blocks.{i}.norm1"), f"blocks.{i}.attention", spec["heads"])
            if i == spec["layers"] - 1:  # like ringleader, finish only the newest token
                x, heads = (g.run("Gather", y, g.constant("newest", np.array([-1]))) for y in (x, heads))
            x = g.run("Add", x, g.linear(heads, f"blocks.{i}.attention.output"))
            hidden = g.run("Gelu", g.linear(g.norm(x, f"blocks.{i}.norm2"), f"blocks.{i}.ffn.up"))
            x = g.run("Add", x, g.linear(hidden, f"blocks.{i}.ffn.down"))
        return g.session(inputs, g.tower(g.norm(x, "norm"), "output"))

    def recommend(self, user, count=10):
        item, time, action, duration = self.past[user]
        n = len(item)
        feed = {"item": item, "action": action, "recency": np.arange(n)[::-1], "duration": (0.3 * np.log1p(duration)).astype(np.float32)[:, None]}
        feed["mask"] = np.triu(np.full((n, n), -np.inf, np.float32), 1)
        times = ("absolute", time, ABSOLUTE), ("relative", time[-1] - time, RELATIVE), ("gap", np.diff(time, prepend=time[0]), RELATIVE)
        for name, milliseconds, periods in times:
            seconds = milliseconds / 1000
            feed[name] = (2 * math.pi * (np.mod(seconds[:, None], periods) / periods)).astype(np.float32)
            feed[name + "_log"] = (0.1 * np.log1p(seconds)).astype(np.float32)[:, None]
        scores = self.items @ self.user.run(None, feed)[0][0]
        best = np.argpartition(-scores, count)[:count]
        best = best[np.argsort(-scores[best], kind="stable")]
        return [{"item": self.ids[i], "score": float(scores[i])} for i in best]


class Request(BaseModel):
    user: str


def create_app():
    recommender = Recommender(pathlib.Path(os.environ["SERVE_CHECKPOINT"]), pathlib.Path(os.environ["SERVE_DATA"]), os.environ["SERVE_AS_OF"])
    app = FastAPI()

    @app.post("/v1/recommend")
    async def recommend(request: Request):
        if request.user not in recommender.past:
            raise HTTPException(404, "unknown user")
        return {"items": recommender.recommend(request.user)}

    return app


if __name__ == "__main__":
    p = argparse.ArgumentParser()
    p.add_argument("--checkpoint", required=True)
    p.add_argument("--data", required=True)
    p.add_argument("--as-of", choices=["end", "cut"], default="end")
    p.add_argument("--port", type=int, default=7701)
    p.add_argument("--workers", type=int, default=2)
    o = p.parse_args()
    # Each worker is a process that reads these variables. numpy multiplies on one thread.
    os.environ |= {"SERVE_CHECKPOINT": o.checkpoint, "SERVE_DATA": o.data, "SERVE_AS_OF": o.as_of, "OPENBLAS_NUM_THREADS": "1", "OMP_NUM_THREADS": "1"}
    # A busy machine needs longer than uvicorn's limit of 5 seconds to load the model.
    uvicorn.run("serve_onnx:create_app", factory=True, port=o.port, workers=o.workers, log_level="warning", timeout_worker_healthcheck=120)
