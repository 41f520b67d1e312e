//! The syntax of expressions.

use std::collections::BTreeSet;

use super::Problem;
use super::function::Function;

/// Maximum number of operands in an expression, and their maximum nesting. Both bound recursion.
const OPERANDS_MAX: usize = 200;
const DEPTH_MAX: usize = 32;

/// A binary operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct Operator {
    pub(super) symbol: &'static str,
    precedence: u8,
    pub(super) apply: fn(f64, f64) -> f64,
}

const fn operator(symbol: &'static str, precedence: u8, apply: fn(f64, f64) -> f64) -> Operator {
    Operator { symbol, precedence, apply }
}

const POWER_PRECEDENCE: u8 = 6;

/// A symbol precedes those that are a prefix of it.
const OPERATORS: [Operator; 15] = [
    operator("OR", 1, |a, b| f64::from(a != 0.0 || b != 0.0)),
    operator("||", 1, |a, b| f64::from(a != 0.0 || b != 0.0)),
    operator("AND", 2, |a, b| f64::from(a != 0.0 && b != 0.0)),
    operator("&&", 2, |a, b| f64::from(a != 0.0 && b != 0.0)),
    operator("==", 3, |a, b| f64::from(a == b)),
    operator("!=", 3, |a, b| f64::from(a != b)),
    operator("<=", 3, |a, b| f64::from(a <= b)),
    operator(">=", 3, |a, b| f64::from(a >= b)),
    operator("<", 3, |a, b| f64::from(a < b)),
    operator(">", 3, |a, b| f64::from(a > b)),
    operator("+", 4, |a, b| a + b),
    operator("-", 4, |a, b| a - b),
    operator("*", 5, |a, b| a * b),
    operator("/", 5, |a, b| a / b),
    operator("^", POWER_PRECEDENCE, f64::powf),
];

#[derive(Debug)]
pub(super) enum Expression {
    Number(f64),
    Id(String),
    /// `METRICS()`, with the text that IDs must contain.
    Metrics(String),
    Array(Vec<Expression>),
    Binary(Operator, Box<[Expression; 2]>),
    Call(Function, Vec<Expression>),
}

impl Expression {
    /// Returns the IDs that the expression refers to.
    pub(super) fn ids(&self) -> BTreeSet<String> {
        match self {
            Self::Number(_) | Self::Metrics(_) => BTreeSet::new(),
            Self::Id(id) => BTreeSet::from([id.clone()]),
            Self::Binary(_, operands) => operands.iter().flat_map(Self::ids).collect(),
            Self::Array(items) | Self::Call(_, items) => items.iter().flat_map(Self::ids).collect(),
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Expression, Problem> {
    let mut parser = Parser { rest: text.trim_start(), length: text.len(), operands: 0 };
    let expression = parser.expression(0, 0)?;
    if parser.rest.is_empty() { Ok(expression) } else { Err(parser.error("an operator or the end")) }
}

struct Parser<'a> {
    /// The remaining text, without leading whitespace.
    rest: &'a str,
    length: usize,
    operands: usize,
}

impl<'a> Parser<'a> {
    /// Parses operands that are joined by operators of at least this precedence.
    fn expression(&mut self, precedence: u8, depth: usize) -> Result<Expression, Problem> {
        let mut left = self.operand(depth)?;
        while let Some(operator) =
            OPERATORS.into_iter().find(|operator| self.rest.starts_with(operator.symbol))
            && operator.precedence >= precedence
        {
            self.advance(operator.symbol.len());
            // Only `^` associates to the right.
            let right = self.expression((operator.precedence + 1).min(POWER_PRECEDENCE), depth + 1)?;
            left = Expression::Binary(operator, Box::new([left, right]));
        }
        Ok(left)
    }

    fn operand(&mut self, depth: usize) -> Result<Expression, Problem> {
        self.operands += 1;
        if depth > DEPTH_MAX || self.operands > OPERANDS_MAX {
            return Err(self.error("at most 200 operands and 32 levels of nesting"));
        }
        if self.accept("-") {
            return Ok(Expression::Call(
                Function::Negate,
                vec![self.expression(POWER_PRECEDENCE, depth + 1)?],
            ));
        }
        if self.accept("(") {
            let inner = self.expression(0, depth + 1)?;
            return self.expect(")").map(|()| inner);
        }
        if self.accept("[") {
            return Ok(Expression::Array(self.list("]", depth)?));
        }
        match self.rest.chars().next() {
            Some('0'..='9' | '.') => self.number(),
            Some('a'..='z') => Ok(Expression::Id(self.word().to_owned())),
            Some('A'..='Z') => self.call(depth),
            _ => Err(self.error("a number, an ID or a function")),
        }
    }

    fn number(&mut self) -> Result<Expression, Problem> {
        let error = self.error("a finite number");
        let mut previous = ' ';
        let digits = self.take_while(|next| {
            let is_sign = matches!((std::mem::replace(&mut previous, next), next), ('e' | 'E', '+' | '-'));
            is_sign || matches!(next, '0'..='9' | '.' | 'e' | 'E')
        });
        digits.parse().ok().filter(|number: &f64| number.is_finite()).map(Expression::Number).ok_or(error)
    }

    fn call(&mut self, depth: usize) -> Result<Expression, Problem> {
        let name = self.word();
        if name == "METRICS" {
            self.expect("(")?;
            let quoted =
                ['"', '\''].into_iter().find_map(|quote| self.rest.strip_prefix(quote)?.split_once(quote));
            let filter = quoted.map_or("", |(filter, _)| filter);
            self.advance(quoted.map_or(0, |_| filter.len() + 2));
            return self.expect(")").map(|()| Expression::Metrics(filter.to_owned()));
        }
        let function = Function::parse(name).ok_or_else(|| Problem::UnknownFunction(name.to_owned()))?;
        self.expect("(")?;
        if function != Function::Fill {
            return Ok(Expression::Call(function, self.list(")", depth)?));
        }
        let mut arguments = vec![self.expression(0, depth + 1)?];
        self.expect(",")?;
        let methods = [("REPEAT", Function::FillRepeat), ("LINEAR", Function::FillLinear)];
        let method = methods.into_iter().find(|(keyword, _)| self.accept(keyword));
        if method.is_none() {
            arguments.push(self.expression(0, depth + 1)?);
        }
        self.expect(")").map(|()| Expression::Call(method.map_or(function, |(_, method)| method), arguments))
    }

    fn list(&mut self, end: &'static str, depth: usize) -> Result<Vec<Expression>, Problem> {
        let mut items = vec![self.expression(0, depth + 1)?];
        while self.accept(",") {
            items.push(self.expression(0, depth + 1)?);
        }
        self.expect(end).map(|()| items)
    }

    fn word(&mut self) -> &'a str {
        self.take_while(|next| next.is_ascii_alphanumeric() || next == '_')
    }

    fn take_while(&mut self, mut accepts: impl FnMut(char) -> bool) -> &'a str {
        let taken = &self.rest[..self.rest.find(|next| !accepts(next)).unwrap_or(self.rest.len())];
        self.advance(taken.len());
        taken
    }

    fn accept(&mut self, symbol: &str) -> bool {
        let is_next = self.rest.starts_with(symbol);
        self.advance(if is_next { symbol.len() } else { 0 });
        is_next
    }

    fn expect(&mut self, symbol: &'static str) -> Result<(), Problem> {
        if self.accept(symbol) { Ok(()) } else { Err(self.error(symbol)) }
    }

    fn advance(&mut self, bytes: usize) {
        self.rest = self.rest[bytes..].trim_start();
    }

    fn error(&self, expected: &'static str) -> Problem {
        Problem::Syntax(expected, self.length - self.rest.len())
    }
}
