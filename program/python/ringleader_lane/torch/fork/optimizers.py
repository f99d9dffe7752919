"""Gives the optimizers and schedulers of a forked job what those of its source have learned."""

from __future__ import annotations

from typing import Any, NamedTuple

from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau

from ...state.carryover import Fork, has_arrays, is_same, refuse_fork, show
from ..parts import Parts
from ..states import (
    Group,
    Path,
    find_objects,
    flatten,
    is_optimizer_state,
    leave_out_parameters,
    list_held,
    look_up,
    number_states,
    number_unnamed,
    replace_inner,
    walk_states,
)
from .growth import Table, grow_copies
from .observed import Observed
from .schedules import Replay, Scheduler, count_steps, is_schedule, takes_no_argument
from .tables import describe_tables, take_tables

# Settings of PyTorch's optimizers that need a further tensor in the state of each parameter.
NEEDS = {"amsgrad": "max_exp_avg_sq", "centered": "grad_avg"}


class Source(NamedTuple):
    """The parts of the source's job, by name."""

    first: dict[str, Any]  # their states before step 0
    now: dict[str, Any]
    classes: dict[str, str]
    groups: dict[str, list[list[str | None]]]  # the names of an optimizer's parameters
    grown: dict[str, int]  # for each table that has more rows now, those that it had


class Learned(NamedTuple):
    """The state that an optimizer has for a parameter."""

    kind: str  # the class of the optimizer
    state: Any


class Carrier:
    """Makes the states that the parts of a forked job load."""

    def __init__(self, parts: Parts, source: Source, fork: Fork, has_update: bool) -> None:
        self.parts, self.source, self.fork, self.has_update = parts, source, fork, has_update
        self.described = parts.describe()
        self.parameters = dict(parts.network.named_parameters())
        self.partners = self.pair_parts()  # for the name of a part, that of the source's part
        self.dropped = [name for name in source.classes if name not in self.partners.values()]
        self.objects = {
            p: x for n, part in parts.parts.items() for p, x in find_objects(n, part).items()
        }
        self.optimizers = {
            p: x for p, x in self.objects.items() if is_optimizer_state(x.state_dict())
        }
        self.carried: dict[Path, Any] = {}
        if Observed(fork).has_other_counts(self.find_old):  # then only the source's counts tell
            fork.dry_runs = [{}, {"failure": "it then steps its schedulers in other steps"}]
        self.observed = Observed(fork)

    def pair_parts(self) -> dict[str, str]:
        """Pairs parts of one class: those with one name, and the others in their order."""
        new, old = self.described["classes"], self.source.classes
        pairs = {name: name for name, kind in new.items() if old.get(name) == kind}
        for name in (name for name in new if name not in pairs):
            free = (
                other for other in old if old[other] == new[name] and other not in pairs.values()
            )
            if partner := next(free, None):
                pairs[name] = partner
        return pairs

    def find_old(self, path: Path) -> tuple[Any, Any]:
        """Returns the first and the present state of an object in the source, or None twice."""
        old = (self.partners.get(path[0]), *path[1:])
        return look_up(self.source.first, old), look_up(self.source.now, old)

    def list_newcomers(self) -> list[str]:
        """Returns the parts with arrays that the source lacks, such as an average of the weights."""
        known = {*self.partners, *(path[0] for path in (*self.optimizers, *self.list_followers()))}
        parts = self.parts.parts.items()
        return [name for name, part in parts if name not in known and has_arrays(part.state_dict())]

    def list_followers(self) -> list[Path]:
        """Returns the schedulers whose state may follow from the steps."""
        found = []
        for path, live in self.objects.items():
            holds = any(hasattr(x, "param_groups") for x in list_held(live))
            is_plain = holds and hasattr(live, "step") and not hasattr(live, "param_groups")
            is_plain = is_plain and not self.list_inner(path) and not has_arrays(live.state_dict())
            if isinstance(live, LRScheduler) or is_plain:
                found += [] if isinstance(live, ReduceLROnPlateau) else [path]
        return found

    def load_parts(self, rebuilt: dict[str, Any]) -> None:
        """rebuilt has the states of the newcomers."""
        self.carried.update({(name,): state for name, state in rebuilt.items()})
        for name in (name for name in self.dropped if name not in self.source.groups):
            if any(is_optimizer_state(state) for _, state in walk_states(self.source.now[name])):
                cause = f"returns no {self.source.classes[name]}, which has the source's optimizer"
                raise refuse_fork("optimizer", cause, "the same class")
        self.fork.note(
            "the fork drops the state of {}", (self.source.classes[n] for n in self.dropped)
        )
        schedulers = self.find_schedulers()
        for path, optimizer in self.optimizers.items():
            own = {
                p: s for p, (s, groups) in schedulers.items() if groups is optimizer.param_groups
            }
            self.carried[path] = self.carry_optimizer(path, own)
        states = {name: part.state_dict() for name, part in self.parts.parts.items()}
        for path in self.objects:  # each part comes before the objects in it
            if path not in self.carried:
                self.carried[path] = self.merge_state(path)
            states = replace_inner(states, path, self.carried[path])
        self.parts.write_state(states, self.described)

    def list_inner(self, path: Path) -> list[Path]:
        return [p[1:] for p in self.objects if p[1:] and p[:1] == path]

    def read_versions(self, path: Path) -> list[Any]:
        """Returns an object's first and present state in the source, and its new state.

        The objects inside of it have their own rules, and get the value 0.
        """
        states = [*self.find_old(path), self.objects[path].state_dict()]
        for keys in self.list_inner(path):
            states = [replace_inner(state, keys, 0) for state in states]
        return states

    def merge_state(self, path: Path) -> Any:
        first, now, new = self.read_versions(path)
        is_plateau = isinstance(self.objects[path], ReduceLROnPlateau)
        if now is None or (is_plateau and self.fork.rate == "new"):
            return new
        if (
            is_plateau
            and not self.fork.is_same_program
            and first["best"] == new["best"] != now["best"]
        ):
            self.fork.notes.append(
                f"ReduceLROnPlateau keeps its best value {show(now['best'])}; if its metric is another "
                "one now, set what.program.fork_rate to new"
            )
        if len(path) == 1:
            partner = self.partners[path[0]]
            own = describe_tables(self.parts.network, {partner: new})
            now = take_tables(partner, now, new, own, self.fork)
        tables = {(rows, *self.parameters[n].shape) for n, rows in self.source.grown.items()}
        return self.fork.merge(grow_copies(now, new, tables) if tables else now, first, new)

    def find_schedulers(self) -> dict[Path, tuple[Scheduler, Any]]:
        """Returns the objects that hold an optimizer and have step(), each with its param_groups.

        One that has a state like an optimizer's, or that holds a scheduler, is a wrapper.
        """
        found = {}
        for path, live in self.objects.items():
            held = [x.param_groups for x in list_held(live) if hasattr(x, "param_groups")]
            if not held or not hasattr(live, "step") or hasattr(live, "param_groups"):
                continue
            first, now, _ = self.read_versions(path)
            inner = (self.objects[path + keys] for keys in self.list_inner(path))
            if has_arrays(now) or any(isinstance(x, LRScheduler) for x in inner):
                continue
            if not any(held[0] is o.param_groups for o in self.optimizers.values()):
                cause = f"returns a {type(live).__name__} of an optimizer without the usual state"
                raise refuse_fork("optimizer", cause, "state and param_groups in its state_dict()")
            found[path] = Scheduler(live, first, now), held[0]
        return found

    def carry_optimizer(self, path: Path, schedulers: dict[Path, Scheduler]) -> dict[str, Any]:
        optimizer, (first, now) = self.objects[path], self.find_old(path)
        names = self.name_parameters(optimizer)
        if path in self.observed.new_groups:
            old_groups = self.follow_dry_runs(path, now)
        else:
            old_groups = self.carry_schedulers(optimizer, schedulers, first, now)
        new: dict[str, Any] = optimizer.state_dict()
        groups = [leave_out_parameters(group) for group in new["param_groups"]]
        if now is not None:
            old_names = self.name_old_parameters(path, names)
            groups, names = self.carry_groups(groups, names, old_groups, old_names, first, now)
            new.update(self.fork.merge(read_rest(now), read_rest(first), read_rest(new)))
        numbers = iter(range(sum(map(len, names))))
        fresh = dict(zip(flatten(self.name_parameters(optimizer)), number_states(new), strict=True))
        learned, state = self.list_learned(path), {}
        for group, members in zip(groups, names, strict=True):
            group["params"] = [next(numbers) for _ in members]
            if "param_names" in new["param_groups"][0]:
                group["param_names"] = members
            for number, name in zip(group["params"], members, strict=True):
                if name in learned:
                    state[number] = self.check_state(optimizer, group, name, learned[name])
                    if name in self.source.grown:
                        table = Table(name, self.parameters[name], self.source.grown[name])
                        state[number] = table.grow_state(
                            state[number], fresh.get(name), optimizer, group
                        )
                elif fresh.get(name):
                    state[number] = fresh[name]
        if names != self.name_parameters(optimizer):
            self.described["groups"][path[0]] = names
        if not self.carried.keys() & self.optimizers.keys():
            self.note_rate(now, groups)
        return {**new, "state": state, "param_groups": groups}

    def follow_dry_runs(self, path: Path, now: Any) -> list[Group]:
        """Is carry_schedulers for a program whose update was observed."""
        observed = self.observed
        for live, group in zip(
            self.objects[path].param_groups, observed.new_groups[path], strict=True
        ):
            live.update(group)
        for p in (p for p in observed.new_states if p not in self.carried):
            self.carried[p] = observed.carry_state(p, self.find_old(p)[1])
        return [] if now is None else observed.find_old_groups(path, self.find_old)

    def carry_schedulers(
        self, optimizer: Any, schedulers: dict[Path, Scheduler], first: Any, now: Any
    ) -> list[Group]:
        """Steps an optimizer's schedulers. Returns the groups that the source's settings give."""
        stepped = {}
        for path, s in schedulers.items():
            if takes_no_argument(s.live) and not self.list_inner(path):
                stepped[path] = s
            elif not isinstance(s.live, ReduceLROnPlateau) and not is_same(
                s.first, self.read_versions(path)[2]
            ):
                cause = f"changes the settings of a {s.name} that the fork cannot step alone"
                want = "a scheduler beside the optimizer, whose step() takes no argument"
                raise refuse_fork("optimizer", cause, want)
        replay = Replay(optimizer, list(stepped.values()), self.fork)
        began, present = ([], []) if now is None else (first["param_groups"], now["param_groups"])
        old, fresh = replay.replay_old(began) if began else None, replay.read_schedule()
        new = replay.replay_new([self.count_new_steps(p, s) for p, s in stepped.items()])
        is_unchanged = old is not None and is_same(old.states, new.states)
        for (path, s), state in zip(stepped.items(), new.states, strict=True):
            self.carried[path] = s.now if is_unchanged else extend_rates(state, s)
        # The source's rate counts as learned only if the new job too may move it beside a schedule.
        failure = self.fork.dry_runs[1].get("failure")
        lost = (self.source.first[name] for name in self.dropped)
        may_move = bool(failure or len(stepped) < len(schedulers)) and not any(
            map(is_schedule, lost)
        )
        may_move = self.fork.rate == "source" or (may_move and not self.fork.rate)
        if failure and not self.fork.rate:
            self.fork.notes.append(
                f"the fork cannot repeat update for the steps before it, because {failure}; if the "
                "program sets rates itself, choose with what.program.fork_rate: source or new"
            )
        if old is not None and may_move:
            return old.groups
        pairs = zip(fresh.groups, new.groups, strict=True)
        moved = {key for a, b in pairs for key in b if not is_same(a.get(key), b[key])}
        return replay.explain_groups(began, present, moved, may_move)

    def count_new_steps(self, path: Path, scheduler: Scheduler) -> int:
        """Without update, the job steps each part, so the source need not tell how often."""
        if not self.fork.step or (not self.has_update and len(path) == 1):
            interval, epochs = self.parts.intervals.get(id(scheduler.live)), self.fork.epochs
            return sum(not interval or interval.is_due(i, epochs) for i in range(self.fork.step))
        source = self.source
        others = {count_steps(source.now[n], source.first[n]) for n in self.dropped} - {None}
        count = count_steps(scheduler.now, scheduler.first)
        if scheduler.now is None and len(others) == 1:  # it takes the place of another class
            count = others.pop()
        if count is None:
            cause = f"returns a {scheduler.name}, and the source does not tell how often update steps it"
            raise refuse_fork("optimizer", cause, "a scheduler with a count of steps in both jobs")
        return count

    def name_parameters(self, optimizer: Any) -> list[list[str]]:
        names = {id(p): name for name, p in self.parameters.items()}
        return number_unnamed(
            [[names.get(id(p)) for p in g["params"]] for g in optimizer.param_groups]
        )

    def name_old_parameters(self, path: Path, names: list[list[str]]) -> list[list[str]]:
        """The checkpoint has no names for an optimizer inside of another part."""
        if len(path) == 1 and (recorded := self.source.groups.get(self.partners[path[0]])):
            return number_unnamed(recorded)
        if [len(g["params"]) for g in self.find_old(path)[1]["param_groups"]] != list(
            map(len, names)
        ):
            cause = f"changes the groups of an optimizer in a {self.described['classes'][path[0]]}"
            raise refuse_fork("optimizer", cause, "the same groups")
        return names

    def carry_groups(  # noqa: PLR0913, PLR0917
        self,
        groups: list[Group],
        names: list[list[str]],
        old_groups: list[Group],
        old_names: list[list[str]],
        first: Any,
        now: Any,
    ) -> tuple[list[Group], list[list[str]]]:
        """Returns the groups and their parameters, with those that the source's update has added."""
        old = [leave_out_parameters(group) for group in old_groups]
        present = [leave_out_parameters(group) for group in now["param_groups"]]
        sizes = [len(group["params"]) for group in first["param_groups"]]
        known = {
            id(p) for o in self.optimizers.values() for g in o.param_groups for p in g["params"]
        }
        may_add = {n for n, p in self.parameters.items() if id(p) not in known and self.has_update}
        added = [
            [n for n in members[sizes[i] if i < len(sizes) else 0 :] if n in may_add]
            for i, members in enumerate(old_names)
        ]
        merged, members = [], []
        for group, own in zip(groups, names, strict=True):
            i = max(range(len(old)), key=lambda i: len(set(own).intersection(old_names[i])))
            merged.append(self.fork.merge(present[i], old[i], group))
            members.append(own + added[i])
            added[i] = []
        for i in (i for i in range(len(present)) if added[i]):  # it follows the first group
            merged.append(self.fork.merge(present[i], old[0], groups[0]))
            members.append(added[i])
        return merged, members

    def list_learned(self, path: Path) -> dict[str, Learned]:
        """Returns the states of parameters: those of the optimizer's partner, else those of others."""
        learned, now = {}, self.find_old(path)[1]
        for name, groups in self.source.groups.items():
            if is_optimizer_state(state := self.source.now[name]):
                states = zip(flatten(number_unnamed(groups)), number_states(state), strict=True)
                learned.update({n: Learned(self.source.classes[name], s) for n, s in states if s})
        if now is not None:
            optimizer = self.objects[path]
            names = flatten(self.name_old_parameters(path, self.name_parameters(optimizer)))
            for name, state in zip(names, number_states(now), strict=True):
                learned.pop(name, None)
                if state:
                    learned[name] = Learned(type(optimizer).__name__, state)
        return learned

    def check_state(self, optimizer: Any, group: Group, name: str, learned: Learned) -> Any:
        kind = type(optimizer).__name__
        if learned.kind != kind:
            cause = f"gives {name} to a {kind}, and the source has the state of a {learned.kind}"
            raise refuse_fork("optimizer", cause, "the same class")
        needs = {**NEEDS, "momentum": "momentum_buffer"} if kind == "RMSprop" else NEEDS
        for setting, tensor in (
            needs.items() if type(optimizer).__module__.startswith("torch.") else ()
        ):
            if group.get(setting) and tensor not in learned.state:
                cause = f"turns on {setting}, and the source has no {tensor} for {name}"
                raise refuse_fork("optimizer", cause, f"no {setting}")
        return learned.state

    def note_rate(self, now: Any, groups: list[Group]) -> None:
        now = now or next(filter(is_optimizer_state, self.source.now.values()), None)
        if now and "lr" in groups[0] and "lr" in now["param_groups"][0]:
            rate = groups[0]["lr"] if self.observed.rate is None else self.observed.rate
            before, after = show(now["param_groups"][0]["lr"]), show(rate)
            text = f"the fork begins at step {self.fork.step} with the rate {after}"
            self.fork.notes.append(f"{text}; its source had {before}")


def read_rest(state: dict[str, Any]) -> dict[str, Any]:
    """Returns what the class of an optimizer adds to the usual state."""
    return {key: value for key, value in state.items() if key not in ("state", "param_groups")}


def extend_rates(state: Any, scheduler: Scheduler) -> Any:
    """Keeps the first rates that update has appended for its groups."""
    if isinstance(scheduler.now, dict) and "base_lrs" in scheduler.now:
        state["base_lrs"] += scheduler.now["base_lrs"][len(scheduler.first["base_lrs"]) :]
    return state
