"""serve, evaluate and ringleader.scores give the same lists. These tests need pyarrow."""

import contextlib
import copy
import json
import random
import re
import runpy
import shutil
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from pyarrow import parquet

from ringleader._command import find_binary
from ringleader.scores import Action, LearnedScore

EXAMPLES = Path(__file__).parents[2] / "examples"
DAY, START = 86_400_000, 1_704_067_200_000
CUT = START + 50 * DAY
POSITIVES = "buy", "gift"
TYPES = ["buy"] * 5 + ["view"] * 3 + ["gift", "return"]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(line: str) -> str:
    return subprocess.check_output([find_binary(), *line.split()], text=True)


class Shop:
    """A log with visits, repeats and five types, with a model and its files as of the cut."""

    def __init__(self, folder: Path) -> None:
        draw, rows = random.Random(1), ["user,time,item,action"]
        for user in range(200):
            for day in draw.choices(range(57), k=8):
                for _ in range(3):
                    item = draw.choice([user % 9 * 8 + draw.randrange(8), draw.randrange(90)])
                    time = START + day * DAY + draw.randrange(DAY // 12)
                    rows.append(f"c{user},{time},s{item},{draw.choice(TYPES)}")
        rows += [f"c{user},{START + DAY},s1,complaint" for user in range(3)]
        (folder / "log.csv").write_text("\n".join(rows))
        columns = "--action action --positive buy,gift --item-text item"
        split = "--cut 2024-02-20 --eval-days 7 --holdout 0.4"
        call(f"data import {folder}/log.csv --out {folder}/data {columns} {split}")
        what = {"data": f"{folder}/data", "steps": 4, "shards": 1, "model": {"preset": "tiny"}}
        job = {"what": what, "how": {"deadlines": {"hang": "1m"}}}
        (folder / "job.yaml").write_text(json.dumps(job))
        call(f"local {folder}/job.yaml --dir {folder}/run")
        self.run, self.vectors = folder / "run", folder / "vectors"
        self.data = f"--data {folder}/data --cache {folder}/cache"
        call(f"embed {self.run} {self.data} --as-of cut --out {self.vectors}")
        self.score = LearnedScore(self.vectors)
        self.items = parquet.read_table(self.score.folder / "items.parquet")["item"].to_pylist()
        users = parquet.read_table(self.score.folder / "users-part-00000.parquet").to_pydict()
        self.users = dict(zip(users["user"], users["vector"], strict=True))
        self.actions: dict[str, list[Action]] = {user: [] for user in self.users}
        for name, ms, sku, action in (row.split(",") for row in rows[1:]):
            self.actions[name].append((self.items.index(sku), int(ms), action))
        meta = json.loads((folder / "data/dataset.json").read_text())
        self.heldout = list(self.users)[: meta["heldout_users"]]

    def read_history(self, user: str) -> list[Action]:
        return [action for action in self.actions[user] if action[1] <= CUT]

    @contextlib.contextmanager
    def serve(self, flags: str = "", run: str = "") -> Iterator[Callable[..., dict[int, float]]]:
        """Yields a function that returns the scores of an answer, by the items' rows."""
        line = f"serve {run or self.run} {self.data} --as-of cut --listen 127.0.0.1:0 --deadline 1m"
        command = [find_binary(), *line.split(), "--drain=0s", *flags.split()]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:

            def ask(**request: Any) -> dict[int, float]:
                with OPENER.open(f"{url}/v1/recommend", json.dumps(request).encode()) as answer:
                    items = json.load(answer)["items"]
                return {self.items.index(x["item"]): x["score"] for x in items}

            try:
                url = re.findall(r"http://[\d.:]+", server.stdout.readline())[0]
                yield ask
            finally:
                server.terminate()


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Shop:
    return Shop(tmp_path_factory.mktemp("shop"))


def compare(served: dict[int, float], scores: Any) -> None:
    """The tolerance allows for vectors in half precision."""
    assert list(served.values()) == pytest.approx(scores[list(served)], abs=2e-3)
    assert list(served.values()) == pytest.approx(np.sort(scores)[:-11:-1], abs=2e-3)


@pytest.mark.parametrize("flags", ["", "--index --embeddings {}"])
def test_python_gives_the_lists_of_serve(shop: Shop, flags: str) -> None:
    with shop.serve(flags.format(shop.vectors)) as ask:
        for user, vector in shop.users.items():
            for new_only in True, False:
                scores = shop.score.score_items(vector, shop.read_history(user), new_only=new_only)
                compare(ask(user=user, skip_seen=new_only), scores)
            assert ask(user=user, candidates=shop.items, count=10) == ask(user=user)
        with pytest.warns(UserWarning, match="falls back to recent popularity"):
            compare(
                ask(actions=[{"item": "unknown", "action": "buy"}]),
                shop.score.score_items(None, []),
            )


def test_evaluate_measures_the_lists_of_serve(shop: Shop) -> None:
    report = json.loads(call(f"evaluate {shop.run} {shop.data} --no-baselines --json -"))
    assert report["score"] == json.loads((shop.vectors / "embeddings.json").read_text())["score"]
    with shop.serve() as ask:
        for new_only, figures in (False, report), (True, report["new_only"]):
            recalls = []
            for user in shop.heldout:
                seen = {item for item, _, _ in shop.read_history(user) if new_only}
                later = [i for i, ms, kind in shop.actions[user] if ms > CUT and kind in POSITIVES]
                if targets := [item for item in later if item not in seen]:
                    served = list(ask(user=user, skip_seen=new_only))
                    recalls.append(np.isin(targets, served).mean())
            assert np.mean(recalls) == pytest.approx(figures["recall_at_10"], abs=1e-6)


def test_the_example_for_the_terms(shop: Shop) -> None:
    score_items = runpy.run_path(str(EXAMPLES / "terms.py"))["score_items"]
    user, vector = next(iter(shop.users.items()))
    history = [(i, (CUT - ms) / DAY) for i, ms, k in shop.read_history(user) if k in POSITIVES]
    with shop.serve("--score terms") as ask:
        compare(ask(user=user), score_items(Path(shop.vectors), np.asarray(vector), history))


def test_stored_terms_win(shop: Shop, capfd: pytest.CaptureFixture[str]) -> None:
    shutil.copytree(shop.run, "copy")
    call(f"checkpoint choose-terms copy {shop.data}")
    (stored,) = Path("copy").glob("*/terms/*.json")
    stored.write_text(json.dumps({"terms": {"trend": 3}, "version": 2}))
    with shop.serve(run="copy") as plain, shop.serve(f"--embeddings {shop.vectors}", "copy") as ask:
        assert ask(user="c1") == pytest.approx(plain(user="c1"), abs=2e-3)
    assert "other terms than the run has stored" in capfd.readouterr().err
    with shop.serve("--score learned", "copy") as ask:
        compare(ask(user="c1"), shop.score.score_items(shop.users["c1"], shop.read_history("c1")))


def test_embed_adds_the_score_to_older_files(shop: Shop) -> None:
    shutil.copytree(shop.vectors, "older")
    for file in Path("older").rglob("embeddings.json"):
        manifest = json.loads(file.read_text())
        del manifest["score"], manifest["files"][-1]
        file.write_text(json.dumps(manifest))
    with pytest.raises(ValueError, match="has no learned score"):
        LearnedScore("older")
    call(f"embed {shop.run} {shop.data} --as-of cut --out older")
    assert (LearnedScore("older").vectors == shop.score.vectors).all()


def test_untouched_and_retired_items_score_as_in_serve(shop: Shop) -> None:
    Path("day.csv").write_text(f"user,time,item,action\nstaff,{START + 58 * DAY},s2,buy")
    Path("items.csv").write_text("item\nnew s1\nnew s20\n")
    Path("retired.txt").write_text("s3\n")
    changes = "--items items.csv --retire-items retired.txt"
    call(f"data add {shop.run.parent}/data day.csv {changes} --out grown")
    grown = copy.copy(shop)
    grown.data = "--data grown --cache cache"
    call(f"embed {shop.run} {grown.data} --out files")
    score = LearnedScore("files")
    grown.items = parquet.read_table(score.folder / "items.parquet")["item"].to_pylist()
    assert set(grown.items) - set(shop.items) == {"new s1", "new s20"}
    users = parquet.read_table(score.folder / "users-part-00000.parquet").to_pydict()
    vectors = dict(zip(users["user"], users["vector"], strict=True))

    with grown.serve("--embeddings files --as-of end") as ask:
        for user in shop.heldout:
            scores = score.score_items(vectors[user], shop.actions[user])
            assert scores[grown.items.index("s3")] == -np.inf
            listed = {row: x for row, x in enumerate(scores) if np.isfinite(x)}
            assert ask(user=user, count=100) == pytest.approx(listed, abs=2e-3)


def test_names_of_action_types(shop: Shop) -> None:
    def score(*kinds: bool | str) -> list[float]:
        history = [(row, CUT, kind) for row, kind in enumerate(kinds)]
        return list(shop.score.score_items(shop.users["c1"], history))

    assert score(True, False) == score("buy", "view") == score("BUY", "view")
    assert score("buy", "return") != score("buy", "view")
    assert score("buy", "complaint") == score("buy")
    assert np.isfinite(score("return")).all()


@pytest.mark.parametrize("time", [CUT // 1000, CUT * 1000, CUT * 10**6])
def test_times_in_another_unit_warn(shop: Shop, time: int) -> None:
    with pytest.warns(UserWarning, match="want milliseconds"):
        shop.score.score_items(shop.users["c1"], [(1, CUT, True), (2, time, True)])


def test_bad_arguments(shop: Shop) -> None:
    with pytest.raises(ValueError, match="action type 'steal': want one of"):
        shop.score.score_items(shop.users["c1"], [(1, CUT, "steal")])
    with pytest.raises(ValueError, match="item row from 0 to 89"):
        shop.score.score_items(shop.users["c1"], [(-1, CUT, True)])
    with pytest.raises(ValueError, match=r"user of shape \(2,\)"):
        shop.score.score_items([0, 1], [(1, CUT, True)])
