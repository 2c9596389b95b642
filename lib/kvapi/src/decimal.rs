//! The sum of two decimal numbers in text.
//!
//! Redis adds in the `long double` of its machine. Replicas on different machines must agree, so
//! this sum is exact. It has the range and the 17 places of Redis.

use crate::txn::OpStatus;

/// The digits after the point.
const PLACES: i64 = 17;
/// The most digits before the point.
const MAX_WHOLE: i64 = 4_932;
/// The most zeros between the point and the first other digit.
const MAX_ZEROS: i64 = 4_950;
/// The size of the longest number, in bytes.
pub const MAX_DECIMAL: usize = 5_119;

/// Adds numbers such as `-1.5`, `.5` and `3e2`, each rounded to 17 places. The result has no
/// exponent and no needless zeros.
///
/// # Errors
/// `NotANumber` for any other text. `Overflow` for `inf`, and for a sum of 1e4932 or more.
pub fn decimal_sum(one: &[u8], other: &[u8]) -> Result<String, OpStatus> {
    let mut terms = match (parse(one), parse(other)) {
        (Ok(one), Ok(other)) => [one, other],
        (Err(OpStatus::NotANumber), _) | (_, Err(OpStatus::NotANumber)) => {
            return Err(OpStatus::NotANumber);
        }
        _ => return Err(OpStatus::Overflow),
    };
    let len = terms[0].len().max(terms[1].len()).max(PLACES as usize) + 1;
    terms.iter_mut().for_each(|digits| digits.resize(len, 0));
    // `None` if the sum with this sign is negative.
    let magnitude = |sign: i8| {
        let (mut digits, mut carry) = (Vec::with_capacity(len), 0);
        for (one, other) in terms[0].iter().zip(&terms[1]) {
            let sum: i8 = sign * (one + other) + carry;
            digits.push(char::from(b'0' + sum.rem_euclid(10) as u8));
            carry = sum.div_euclid(10);
        }
        (carry == 0).then(|| digits.into_iter().rev().collect::<String>())
    };
    let (sign, digits) = match magnitude(1) {
        Some(digits) => ("", digits),
        None => ("-", magnitude(-1).ok_or(OpStatus::Overflow)?),
    };
    let (whole, fraction) = digits.split_at(len - PLACES as usize);
    let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
    if whole.len() as i64 > MAX_WHOLE {
        return Err(OpStatus::Overflow);
    }
    let point = if fraction.is_empty() { "" } else { "." };
    Ok(format!("{sign}{whole:0>1}{point}{fraction}"))
}

/// The digits from the last place up, each with the sign of the number. After rounding, the first
/// can be 10.
fn parse(text: &[u8]) -> Result<Vec<i8>, OpStatus> {
    let text = str::from_utf8(text).ok().filter(|text| text.len() <= MAX_DECIMAL);
    let text = text.ok_or(OpStatus::NotANumber)?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let text = text.strip_prefix(['-', '+']).unwrap_or(text);
    if text.eq_ignore_ascii_case("inf") || text.eq_ignore_ascii_case("infinity") {
        return Err(OpStatus::Overflow);
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent: i32 = exponent.parse().map_err(|_| OpStatus::NotANumber)?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(OpStatus::NotANumber);
    }
    let digits = digits.trim_start_matches('0').as_bytes();
    if digits.is_empty() {
        return Ok(Vec::new());
    }
    let before_point = digits.len() as i64 - fraction.len() as i64 + i64::from(exponent);
    if !(-MAX_ZEROS..=MAX_WHOLE).contains(&before_point) {
        return Err(OpStatus::NotANumber);
    }
    let digit = |at: i64| {
        let byte = usize::try_from(at).ok().and_then(|at| digits.get(at));
        byte.map_or(0, |byte| (byte - b'0') as i8)
    };
    let last = before_point + PLACES - 1;
    let rounded = digit(last) + i8::from(digit(last + 1) >= 5);
    Ok([rounded].into_iter().chain((0..last).rev().map(digit)).map(|it| sign * it).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(one: &str, other: &str) -> Result<String, OpStatus> {
        decimal_sum(one.as_bytes(), other.as_bytes())
    }

    #[test]
    fn a_sum_is_exact_to_17_places() {
        for [one, other, expected] in [
            ["0.1", "0.2", "0.3"],
            ["1000", ".1", "1000.1"],
            ["5.0e3", "+2.E2", "5200"],
            ["1", "-1.25", "-0.25"],
            ["-0", "-1e-30", "0"],
            ["0", "5e-18", "0.00000000000000001"],
            ["-9.999999999999999999", "-9.999999999999999999", "-20"],
            ["1e25", "-1", "9999999999999999999999999"],
        ] {
            assert_eq!(sum(one, other).as_deref(), Ok(expected), "{one} + {other}");
        }
        for (one, other) in (-99..99).flat_map(|one| [-803, -8, 0, 7].map(|other| (one, other))) {
            let text = |eighths: i32| (f64::from(eighths) / 8.0).to_string();
            assert_eq!(sum(&text(one), &text(other)), Ok(text(one + other)));
        }
    }

    #[test]
    fn other_text_and_huge_numbers_are_refused() {
        for text in ["", ".", "-", "+-1", " 1", "1 ", "1e", "1.2.3", "nan", "1e4932", "1e-5000"] {
            assert_eq!(sum("inf", text), Err(OpStatus::NotANumber), "{text:?}");
        }
        assert_eq!(sum("1", "-INF"), Err(OpStatus::Overflow));
        assert_eq!(sum("9e4931", "1e4931"), Err(OpStatus::Overflow));
    }
}
