"""Tells from the source whether code only shows a value that it reads, as in a line of a log.

The check follows the value through expressions and local variables. Any use that it does not know
counts as one that may change the training.
"""

from __future__ import annotations

import ast
import functools
import linecache
from collections.abc import Iterator

from ..core.errors import MODULE
from .ownership import SourceLine, list_callers

# Functions that show or record something. A call counts only if its result is discarded.
SHOWING = (
    *("print", "pprint", "print_trainable_parameters", "debug", "info", "warning", "warn", "error"),
    *("critical", "exception", "log", "log_dict", "log_metrics", "add_scalar", "add_text"),
    *("setLevel", "basicConfig", "set_verbosity", "set_verbosity_info", "set_verbosity_warning"),
    *("set_verbosity_error", "set_description", "set_postfix", "write", "flush", "dump"),
    *("makedirs", "mkdir", "save", "save_pretrained", "save_model", "save_metrics", "save_state"),
)
# Functions and keywords that choose a device, wait or hide a progress bar, which changes no result.
PLACING = ("device", "set_device", "cuda", "init_process_group", "barrier")
PLACING_KEYWORDS = ("device", "device_map", "disable")
# Functions that only compute their result from their arguments.
CONVERTING = ("bool", "float", "format", "get", "getattr", "getenv", "int", "len", "repr", "str")
OPERATIONS = (
    *(ast.Attribute, ast.BinOp, ast.BoolOp, ast.Compare, ast.Dict, ast.FormattedValue),
    *(ast.IfExp, ast.JoinedStr, ast.List, ast.Tuple, ast.UnaryOp),
)
FUNCTIONS = ast.FunctionDef, ast.AsyncFunctionDef


@functools.cache
def is_only_shown(line: SourceLine, name: str) -> bool:
    """name is that of the attribute, the function or the environment variable that a line reads."""
    try:
        source = parse_file(line.origin.path, line.origin.package in ("__main__", MODULE))
        reads = list(source.list_reads(line.number, name))
        return bool(reads) and all(source.is_shown(read, frozenset()) for read in reads)
    except (SyntaxError, ValueError, RecursionError):
        return False


def may_catch_error() -> bool:
    """Tells whether any caller outside of the libraries is prepared for an exception."""
    lines, count = list_callers()
    return any(is_guarded(line) for line in lines[:count] if not line.origin.is_library())


@functools.cache
def is_guarded(line: SourceLine) -> bool:
    """Tells whether a line may lie within try and except, or within contextlib.suppress."""
    try:
        tree = parse_file(line.origin.path, False).tree
    except (SyntaxError, ValueError, RecursionError):
        return True
    blocks = [node.body for node in ast.walk(tree) if isinstance(node, ast.Try) and node.handlers]
    blocks += [
        node.body
        for node in ast.walk(tree)
        if isinstance(node, ast.With) and any("suppress" in ast.unparse(x) for x in node.items)
    ]
    return any(block[0].lineno <= line.number <= (block[-1].end_lineno or 0) for block in blocks)


@functools.cache
def parse_file(path: str, is_main: bool) -> Source:
    return Source(ast.parse("".join(linecache.getlines(path))), is_main)


def name_node(node: ast.AST) -> object:
    """Returns the last name in an expression such as logger.info, or the value of a constant."""
    if isinstance(node, ast.Attribute):
        return node.attr
    if isinstance(node, ast.Name):
        return node.id
    return node.value if isinstance(node, ast.Constant) else None


class Source:
    def __init__(self, tree: ast.Module, is_main: bool) -> None:
        """is_main: no other module imports the global variables of this one."""
        self.tree = tree
        self.is_main = is_main
        self.parents = {x: node for node in ast.walk(tree) for x in ast.iter_child_nodes(node)}

    def find_parent(self, node: ast.AST, *kinds: type) -> ast.AST:
        while not isinstance(node := self.parents[node], kinds):
            pass
        return node

    def list_reads(self, number: int, name: str) -> Iterator[ast.AST]:
        """Yields the uses of a name in the statement of a line, without its nested statements."""
        for node in self.parents:
            if name_node(node) != name or isinstance(getattr(node, "ctx", None), ast.Store):
                continue
            statement = self.find_parent(node, ast.stmt)
            assert isinstance(statement, ast.stmt)
            body = getattr(statement, "body", None)
            last = max(body[0].lineno - 1, statement.lineno) if body else statement.end_lineno
            if statement.lineno <= number <= (last or statement.lineno):
                yield node

    def is_shown(self, node: ast.AST, followed: frozenset[str]) -> bool:
        """Tells whether an expression only ends up in logs. followed has variables on its way."""
        parent = self.parents[node]
        is_key = isinstance(parent, ast.Subscript) and isinstance(node, ast.Constant)
        if isinstance(parent, OPERATIONS) or is_key:
            return self.is_shown(parent, followed)
        if isinstance(parent, ast.keyword):
            return parent.arg in PLACING_KEYWORDS or self.is_shown(parent, followed)
        if isinstance(parent, ast.Call):
            if node is parent.func or name_node(parent.func) in CONVERTING:
                return self.is_shown(parent, followed)
            return name_node(parent.func) in PLACING or self.only_shows(self.parents[parent])
        if isinstance(parent, ast.If):
            return self.guards_logs(parent, followed)
        return self.assigns_shown(parent, followed)

    def assigns_shown(self, statement: ast.AST, followed: frozenset[str]) -> bool:
        """Tells whether a statement sets one variable, all of whose uses are only shown."""
        if not isinstance(statement, ast.Assign) or len(statement.targets) > 1:
            return False
        target = statement.targets[0]
        scope = self.find_parent(statement, *FUNCTIONS, ast.ClassDef, ast.Module)
        is_private = isinstance(scope, FUNCTIONS) or (scope is self.tree and self.is_main)
        if not isinstance(target, ast.Name) or not is_private:
            return False
        if target.id in followed:
            return True
        for node in ast.walk(scope):
            if isinstance(node, (ast.Global, ast.Nonlocal)) and target.id in node.names:
                return False
            is_use = isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load)
            is_use = is_use and name_node(node) == target.id
            if is_use and not self.is_shown(node, followed | {target.id}):
                return False
        return True

    def guards_logs(self, branch: ast.If, followed: frozenset[str]) -> bool:
        """Tells whether a condition only decides about logs, also by an early return."""
        guarded = [*branch.body, *branch.orelse]
        function = self.parents[branch]
        last = branch.body[-1]
        if isinstance(function, FUNCTIONS) and isinstance(last, ast.Return) and last.value is None:
            guarded.remove(last)
            guarded += function.body[function.body.index(branch) + 1 :]
        return all(self.only_logs(statement, followed) for statement in guarded)

    def only_logs(self, statement: ast.stmt, followed: frozenset[str]) -> bool:
        if isinstance(statement, (ast.If, ast.For)):
            return all(self.only_logs(x, followed) for x in (*statement.body, *statement.orelse))
        if isinstance(statement, ast.Pass) or self.only_shows(statement):
            return True
        if not isinstance(statement, ast.Assign):
            return False
        # Any other call might change the model or a seed.
        calls = (node for node in ast.walk(statement) if isinstance(node, ast.Call))
        is_pure = all(name_node(call.func) in (*CONVERTING, "item") for call in calls)
        return is_pure and self.assigns_shown(statement, followed)

    @staticmethod
    def only_shows(statement: ast.AST) -> bool:
        call = statement.value if isinstance(statement, ast.Expr) else None
        return isinstance(call, ast.Call) and name_node(call.func) in (*SHOWING, *PLACING)
