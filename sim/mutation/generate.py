"""Rewrites Rust source so that it contains many small mutants, each behind a run-time switch.

Every rewrite keeps the type of its expression, so nearly all compile without type analysis. It
also keeps the line numbers, for the compiler's errors and the line coverage.
"""

import re
from collections.abc import Container, Iterator
from dataclasses import dataclass

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

PARSER = Parser(Language(tree_sitter_rust.language()))
SWITCH = "sordini_mutant::generated"
COMPARISONS = {"<": "less", "<=": "less", ">": "greater", ">=": "greater"}
CONSTANT = {"const_item", "static_item", "const_block", "array_type", "enum_item"}
# Calls that only count or report, and functions that only check.
REPORTS = (b"marks", b"facts", b"notes", b"counts", b"invariants")


@dataclass(frozen=True)
class Mutant:
    """One change. Its number is its index among all mutants of a build."""

    path: str
    line: int
    change: str


def text(node: Node | None) -> bytes:
    return b"" if node is None or node.text is None else node.text


def is_exempt(node: Node) -> bool:
    """Whether the node is evaluated at compile time, or belongs to tests or assertions."""
    before = node.prev_named_sibling
    if before is not None and before.type == "attribute_item" and b"test" in text(before):
        return True
    if node.type != "function_item":
        return node.type in CONSTANT
    is_const = any(c.type == "function_modifiers" and b"const" in text(c) for c in node.children)
    return is_const or text(node.child_by_field_name("name")) in (b"invariants", b"fmt")


def walk(node: Node) -> Iterator[Node]:
    if not is_exempt(node):
        yield node
        for child in node.named_children:
            yield from walk(child)


def is_effect(statement: Node) -> bool:
    """Whether a statement assigns to a field or calls a method, and so can be left out."""
    inner = statement.named_children[0]
    if not text(statement).endswith(b";") or any(word in text(statement) for word in REPORTS):
        return False
    target = inner.child_by_field_name("function" if inner.type == "call_expression" else "left")
    kinds = ("assignment_expression", "compound_assignment_expr", "call_expression")
    return inner.type in kinds and target is not None and target.type == "field_expression"


class Rewriter:
    """Rewrites one file, and appends its mutants to a list. With `chosen`, it plants only those."""

    def __init__(
        self, path: str, source: bytes, mutants: list[Mutant], chosen: Container[int] | None = None
    ) -> None:
        self.path, self.source, self.mutants, self.chosen = path, source, mutants, chosen
        self.root = PARSER.parse(source).root_node
        self.mutable = {node.id for node in walk(self.root)}
        # If the statement that consumes such an iterator were conditional, its borrow would last.
        self.drains = re.findall(rb"let (?:mut )?(\w+) =[^;]*\.(?:drain|extract_if)\(", source)

    def rewrite(self) -> str:
        return self.source[: self.root.start_byte].decode() + self.render(self.root)

    def add(self, node: Node, change: str) -> int | None:
        """Lists a mutant, and returns its number if it is to be planted."""
        code = " ".join(text(node).decode().split())[:100]
        self.mutants.append(Mutant(self.path, node.start_point[0] + 1, change.format(code)))
        number = len(self.mutants) - 1
        return number if self.chosen is None or number in self.chosen else None

    def drains_in(self, node: Node) -> bool:
        return any(n.type == "identifier" and text(n) in self.drains for n in walk(node))

    def force(self, node: Node, wrong: str) -> str:
        number = self.add(node, f"`{{}}` is {wrong}")
        code = self.render(node)
        return code if number is None else f"{SWITCH}::force({number}, {code}, {wrong})"

    def children(self, node: Node, replaced: dict[int, str]) -> str:
        pieces, at = [], node.start_byte
        for child in node.children:
            pieces.append(self.source[at : child.start_byte].decode())
            pieces.append(replaced.get(child.id) or self.render(child))
            at = child.end_byte
        return "".join(pieces) + self.source[at : node.end_byte].decode()

    def render(self, node: Node) -> str:
        if node.id not in self.mutable:
            return text(node).decode()
        if node.type == "binary_expression":
            return self.binary(node)
        if node.type == "expression_statement" and is_effect(node) and not self.drains_in(node):
            number = self.add(node, "`{}` is left out")
            code = self.children(node, {})
            return code if number is None else f"if !{SWITCH}::hit({number}) {{ {code} }}"
        condition = node.child_by_field_name("condition") if node.type == "if_expression" else None
        if condition is None or condition.type in ("let_condition", "let_chain"):
            return self.children(node, {})
        return self.children(node, {condition.id: self.force(condition, "false")})

    def binary(self, node: Node) -> str:
        left, right = node.child_by_field_name("left"), node.child_by_field_name("right")
        sign = node.child_by_field_name("operator")
        assert left is not None and right is not None and sign is not None
        operator = text(sign).decode()
        if operator in COMPARISONS:
            wrong = operator[0] if len(operator) == 2 else f"{operator}="
            number, or_equal = self.add(node, f"`{{}}` uses {wrong}"), len(operator) == 2
            if number is not None:
                operands = self.children(node, {sign.id: "), &("})
                function = f"{SWITCH}::{COMPARISONS[operator]}"
                return f"{function}({number}, &({operands}), {str(or_equal).lower()})"
        elif operator in ("&&", "||"):
            neutral = "true" if operator == "&&" else "false"
            return self.children(node, {n.id: self.force(n, neutral) for n in (left, right)})
        elif operator in ("+", "-") and text(right) == b"1":
            number = self.add(node, f"`{{}}` lacks the {operator} 1")
            if number is not None:
                step = f"(if {SWITCH}::hit({number}) {{ 0 }} else {{ 1 }})"
                return self.children(node, {right.id: step})
        return self.children(node, {})


def function_at(source: bytes, line: int) -> range:
    """The lines of the outermost function that has this line; none if there is no such function."""
    for node in walk(PARSER.parse(source).root_node):
        lines = range(node.start_point[0] + 1, node.end_point[0] + 2)
        if node.type == "function_item" and line in lines:
            return lines
    return range(0)
