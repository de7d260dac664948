import re
import unittest

from generate import Rewriter, function_at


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
        self.assertIn("less(2, &(a ), &( b), false)", source)

    def test_a_sample_keeps_the_numbers_and_the_lines(self) -> None:
        source = "fn f() {\n if a\n < b\n && c { self.end = n\n + 1; }\n}\nfn g() {}"
        for number in range(6):
            mutants = []
            planted = Rewriter("a.rs", source.encode(), mutants, {number}).rewrite()
            self.assertEqual([mutant.change for mutant in mutants], rewrite(source)[1])
            self.assertEqual(re.findall(r"generated::\w+\((\d)", planted), [str(number)])
            self.assertEqual(function_at(planted.encode(), 3), range(1, 7))

    def test_constants_tests_and_initializations_stay(self) -> None:
        source = """// é
            const N: usize = 2 + 1;
            const fn f(a: u8) -> bool { a < 1 }
            fn g() { let a; a = 2; self.marks.mark(m); assert!(a < 3); if let Some(_) = b {} }
            #[cfg(test)]
            mod tests { fn h() { self.a = 1; } }
        """
        self.assertEqual(rewrite(source), (source, []))
