"""Writes the state of hooks as JSON for checkpoints and for shards, and reads it."""

from __future__ import annotations

from typing import Any

from ...core.errors import Refused
from ...state.keeper import ArrayTable
from ..attributes.codec import Codec, revive_value, stored_apart
from ..attributes.placeholders import Placeholder
from .clones import copy_containers, find_first_clones, find_later_clones
from .effects import read_rates, write_rates
from .state import HookState
from .unsteady import blank_values


class CheckpointCodec:
    def __init__(self, state: HookState) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.blanked: list[str] = []  # the logged values that read_state leaves out

    def read_view(self) -> dict[str, object]:
        """Returns JSON with what shards need beside the model."""
        codec = self.state.make_codec()
        view = {"rates": self.state.encode(read_rates(self.adapter.parts), codec)}
        if self.state.is_full:
            view["library"] = self.state.encode(self.adapter.read_library(for_shards=True), codec)
            view["attributes"] = self.tracker.read_kept(codec, for_shards=True)
        return view

    def follow_view(self, view: dict[str, Any]) -> None:
        codec, optimizer = self.state.make_codec(), self.adapter.parts.optimizer
        write_rates(self.adapter.parts, codec.decode(view["rates"]))
        optimizer.__dict__["state"] = Placeholder(
            "the state of the optimizer, which only the update has; want that in a hook"
        )
        if "library" in view:
            self.state.is_full = True
            self.adapter.write_library(revive_value(codec.decode(view["library"]), None, "trainer"))
            self.tracker.write_kept(view["attributes"], codec)

    def read_state(self, table: ArrayTable, whole: bool) -> dict[str, Any]:
        """Returns JSON for a checkpoint, or unless it is whole, for an evaluation."""
        codec, tree = self.state.make_codec(table), {}
        if self.state.validated and (self.state.is_full or not whole):
            tree["validated"] = self.encode_logs(self.state.validated, codec)
        if self.state.is_full:
            own = {name: callback.state_dict() for name, callback in self.state.callbacks.items()}
            tree["callbacks"] = self.state.encode({n: x for n, x in own.items() if x}, codec)
            tree["library"] = self.encode_logs(self.adapter.read_library(for_shards=False), codec)
            tree["attributes"], tree["stopped"] = self.tracker.read_kept(codec), self.state.stopped
            tree["waive"] = sorted(self.adapter.plan["waive"])
        if self.state.scored and whole:
            tree["scored"] = self.state.encode({"scored": self.state.scored}, codec)
        return tree

    def encode_logs(self, logs: object, codec: Codec) -> object:
        return self.state.encode(blank_values(logs, self.blanked) if self.blanked else logs, codec)

    def check_waivers(self, tree: dict[str, object]) -> None:
        """Refuses a checkpoint for which other hooks were called. The job's digest may not tell."""
        own = sorted(self.adapter.plan["waive"])
        if tree.get("waive", None if self.state.is_full else own) != own:
            raise Refused(
                "trainer has other hooks than the checkpoint's job has called; want that job's "
                "what.program.waive, or --start-from",
                "trainer",
            )

    def read_numbers(self, tree: dict[str, Any], table: ArrayTable) -> dict[str, float]:
        """Returns the numbers of a checkpoint's latest validation, without loading its state."""
        if "validated" not in tree:
            return {}
        encoded = self.state.make_codec(table).decode(tree["validated"])
        validated: Any = revive_value(encoded, None, "trainer")
        return dict(validated[1])

    def write_state(self, tree: dict[str, Any], table: ArrayTable) -> None:
        codec = self.state.make_codec(table)

        def decode(name: str) -> Any:
            return revive_value(codec.decode(tree[name]), None, "trainer")

        self.state.validated = decode("validated") if "validated" in tree else None
        self.state.scored = decode("scored")["scored"] if "scored" in tree else {}
        if "library" in tree:
            self.state.is_full, self.state.stopped, own = True, tree["stopped"], decode("callbacks")
            # A callback may keep or change the dict that it loads, so the search has its own.
            loaded = decode("callbacks")
            names = sorted(own.keys() & self.state.callbacks.keys())
            with_arrays = names if codec.fetched else []
            first = self.read_callbacks(with_arrays)
            for name in names:
                self.state.callbacks[name].load_state_dict(own[name])
            self.adapter.write_library(decode("library"))
            codec.fetched.clear()
            self.tracker.write_kept(tree["attributes"], codec, restored=own)
            clones = find_first_clones(first, loaded, codec.fetched)
            clones += find_later_clones(self.read_callbacks(with_arrays), loaded, codec.fetched)
            stored_apart.update({id(t): t for t in clones})
        self.tracker.scan()

    def read_callbacks(self, names: list[str]) -> dict[str, object]:
        """Returns copies of the containers that state_dict gives, with the same tensors."""
        states = {name: self.state.callbacks[name].state_dict() for name in names}
        return {name: copy_containers(state) for name, state in states.items()}
