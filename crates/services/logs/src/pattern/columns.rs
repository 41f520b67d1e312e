//! Patterns for space-delimited messages: `[ip, ..., status = 4*, bytes > 9]`.

use super::PatternError;
use super::condition::Expression;
use super::parser::Parser;

#[derive(Debug, Clone)]
struct Column {
    name: String,
    condition: Option<Expression<()>>,
}

impl Column {
    fn parse(parser: &mut Parser<'_>) -> Result<Self, PatternError> {
        let mut ahead = parser.clone();
        if let Ok(name) = parse_name(&mut ahead)
            && !ahead.is_at_end()
            && matches!(ahead.peek(), Some(',' | ']'))
        {
            *parser = ahead;
            return Ok(Self { name, condition: None });
        }
        let mut first = None;
        let condition = Expression::parse(parser, &mut |parser| {
            let name = parse_name(parser)?;
            let is_own = *first.get_or_insert_with(|| name.clone()) == name;
            if is_own { Ok(()) } else { Err(parser.error("a condition can test only its own column")) }
        })?;
        if condition.needs_json() {
            return Err(parser.error("IS and NOT EXISTS apply only to JSON"));
        }
        Ok(Self { name: first.unwrap_or_default(), condition: Some(condition) })
    }

    fn accepts(&self, text: &str) -> bool {
        self.condition.as_ref().is_none_or(|condition| condition.evaluate(&|(), test| test.accepts(text)))
    }
}

fn parse_name(parser: &mut Parser<'_>) -> Result<String, PatternError> {
    parser.skip_space();
    Ok(parser.word("a column name", |each| each.is_alphanumeric() || "_-".contains(each))?.to_owned())
}

/// The runs of columns between the ellipses.
#[derive(Debug, Clone)]
pub(super) struct Columns(Vec<Vec<Column>>);

impl Columns {
    /// Parses what follows the opening bracket.
    pub(super) fn parse(parser: &mut Parser<'_>) -> Result<Self, PatternError> {
        if parser.eat("]") {
            return Ok(Self(vec![Vec::new(), Vec::new()]));
        }
        let mut runs = Vec::new();
        let mut run = Vec::<Column>::new();
        loop {
            if parser.eat("...") {
                runs.push(std::mem::take(&mut run));
            } else {
                let column = Column::parse(parser)?;
                if runs.iter().flatten().chain(&run).any(|other| other.name == column.name) {
                    return Err(parser.error("the column name is used twice"));
                }
                run.push(column);
            }
            if !parser.eat(",") {
                parser.expect("]")?;
                runs.push(run);
                return Ok(Self(runs));
            }
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().flatten().any(|column| column.name == name)
    }

    /// Returns the name, if any, and the text of each column of a matching message.
    pub(super) fn find<'a>(&'a self, message: &'a str) -> Option<Vec<(Option<&'a str>, &'a str)>> {
        let last = self.0.len() - 1;
        let texts = split(message, if last == 0 { self.0[0].len() } else { usize::MAX });
        let mut found: Vec<_> = texts.into_iter().map(|text| (None, text)).collect();
        let mut next = 0;
        for (number, run) in self.0.iter().enumerate() {
            // The first run starts the message and the last one ends it. The others take their leftmost match.
            let latest = found.len().checked_sub(run.len()).filter(|latest| *latest >= next)?;
            let mut starts =
                (if number == last { latest } else { next })..=(if number == 0 { 0 } else { latest });
            let fits = |start: &usize| {
                run.iter().zip(&found[*start..]).all(|(column, (_, text))| column.accepts(text))
            };
            let start = starts.find(fits)?;
            for (column, (name, _)) in run.iter().zip(&mut found[start..]) {
                *name = Some(column.name.as_str());
            }
            next = start + run.len();
        }
        Some(found)
    }
}

/// Splits a message into at most `count_max` columns, of which the last takes the rest. Text in quotes or brackets is
/// one column.
fn split(message: &str, count_max: usize) -> Vec<&str> {
    let mut rest = message.trim();
    let mut texts = Vec::new();
    // Without this bound, each of many unclosed brackets would search the whole rest.
    let after_last_bracket = rest.rfind(']').map_or(usize::MAX, |position| rest.len() - position);
    while !rest.is_empty() {
        let bracketed =
            || rest.strip_prefix('[').filter(|_| rest.len() > after_last_bracket)?.split_once(']');
        let enclosed = rest.strip_prefix('"').and_then(|inner| inner.split_once('"')).or_else(bracketed);
        let (text, after) = enclosed.or_else(|| rest.split_once(char::is_whitespace)).unwrap_or((rest, ""));
        if texts.len() + 1 == count_max && !after.is_empty() {
            texts.push(rest);
            break;
        }
        texts.push(text);
        rest = after.trim_start();
    }
    texts
}
