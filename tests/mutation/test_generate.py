import unittest

from generate import Rewriter


def rewrite(source: str) -> tuple[str, list[str]]:
    mutants = []
    return Rewriter("a.rs", source.encode(), mutants).rewrite(), [m.change for m in mutants]


class Generate(unittest.TestCase):
    def test_each_kind_of_mutant_is_generated(self) -> None:
        source, changes = rewrite("fn f() { if a < b && c { self.end = n + 1; } }")
        self.assertEqual(
            changes,
            [
                "`a < b && c` is false",
                "`a < b` is true",
                "`a < b` uses <=",
                "`c` is true",
                "`self.end = n + 1;` is left out",
                "`n + 1` lacks the + 1",
            ],
        )
        self.assertIn("less(2, &(a), &(b), false)", source)

    def test_constants_tests_and_initializations_stay(self) -> None:
        source = """// é
            const N: usize = 2 + 1;
            const fn f(a: u8) -> bool { a < 1 }
            fn g() { let a; a = 2; self.marks.mark(m); assert!(a < 3); if let Some(_) = b {} }
            #[cfg(test)]
            mod tests { fn h() { self.a = 1; } }
        """
        self.assertEqual(rewrite(source), (source, []))
