"""Checks that stripping removes quotes, signatures and the markup of mails, and nothing else."""

import time
from collections import Counter

import pytest

from federated._read.conversations.mail import stripped

HEADER = "On Mon, 3 Mar 2025 at 10:00, Bo wrote:"
GMAIL = f'<div class="gmail_quote">{HEADER}<blockquote>4111</blockquote></div>'


def exchange(*texts):
    return [{"role": ("user", "assistant")[index % 2], "content": text} for index, text in enumerate(texts)]


def last_answer(*texts):
    return [line for line in stripped(exchange(*texts), Counter())[-1]["content"].splitlines() if line]


@pytest.mark.parametrize(
    "answer",
    [
        "Yes\n\nKind regards,\nAnn\nAcme",
        "Yes\n\nThanks,\nAnn",
        "Yes\n-- \nAnn",
        "Yes\n\nMit freundlichen Grüßen\nAnn\n\nAm 01.02.2024 um 10:00 schrieb Bo <b@x.de>:\n> 4111",
        "Yes\n\nCordialement,\nAnn\n\nLe 1 févr. 2024 à 10:00, Bo <b@x.de> a écrit :\n> 4111",
        "Yes\n\n-----Original Message-----\nFrom: b@x.de\nSent: Monday\nSubject: x\n\n4111",
        "Yes\n\n---------- Forwarded message ---------\nFrom: Bo <b@x.de>\nDate: Monday\nSubject: x\n\n4111",
        "On Mon, 1 Feb 2024 at 10:00, Bo <b@x.de> wrote:\r\n> 4111\r\n\r\nYes",
        '<p><b>Y</b><abbr>e</abbr><span style="display: none">4111</span>s</p>',
        '<div>Yes</div><div class="gmail_signature">Ann</div><div class="gmail_quote">4111</div>',
        f"<p>{HEADER}</p><blockquote>4111</blockquote><p>Yes</p>",
        f'<p>Yes</p><blockquote type="cite">{HEADER}</blockquote><blockquote type="cite"><p>4111</p></blockquote>',
        '<div class="gmail_quote"><div class="gmail_attr">Bo:</div><blockquote>4111</blockquote><div>Yes</div></div>',
        "<p>Yes</p><p>Em 3 de mar. de 2025 às 10:00, Bo escreveu:</p><blockquote>4111</blockquote>",
        "<p>Yes</p><hr><p><b>From:</b> Bo<br><b>Sent:</b> Monday<br><b>Subject:</b> x</p><p>4111</p>",
        "<blockquote>Please write back<br>about example.com/a.html</blockquote><p>Yes</p>",
        '<blockquote hidden type="cite">4111</blockquote>Yes<p></p>',
        "> write back about\nYes",
        "Yes\n\nBest regards,\nAnn Lee\nAcme Inc.\n+49 30 123 456\nwww.acme.example\n\nThis mail is confidential.",
    ],
)
def test_mails_are_stripped(answer):
    question = "<style>html {margin: 0}</style><p>Please write back about example.com/a.html</p>"
    assert stripped(exchange(question, answer), Counter())[1]["content"] == "Yes"


@pytest.mark.parametrize(
    "texts",
    [
        ("Make a red box", '<div class="box">x</div>'),
        ("In HTML?", "<p>x</p>"),
        ("How?", "Use a<br>b, with the <br> tag."),
        ("How?", '{"body": "a<br>b"}'),
        ("How?", "SELECT 1\n--\n-- note\nFROM t"),
        ("How?", "Send this:\nTo: a@b.de\nSubject: Refund\nThen wait."),
        ("How?", "On page 3 the author wrote:\nAll is well."),
        ("How?", "Hi Bo,\nThanks!\nDo this:\n  - Open the app."),
        ("I need a cover letter", "Dear Sir,\nI apply.\n\nKind regards,\nBo"),
        ("Convert this to HTML: Hello", "<p>Hello</p>"),
        ("Fix my HTML: <p>a</p>", "<html><body><h1>a</h1></body></html>"),
        ("How?", "Hello Ana,\nMany thanks,\nplease do the following:\n- unplug it\n- wait"),
        ("How?", "Hello Ana,\nThank you,\nRouter Reset"),
        ("How?", "Got it.\nThanks,\n1. Unplug it\n2. Wait"),
        ("How?", "Got it.\nThank you,\nrefund of 40 EUR on its way\narrival in 3 days"),
        ("When?", "Your booking is confirmed.\n--\nFlight LH 123\nSeat 4A"),
        ("Where?", "It is booked.\n--\nHotel Adlon\nDouble Room"),
        ("Where?", "We have found this hotel for you:\n--\nHotel Adlon"),
        ("How?", "Set these headers:\nFrom: a@b.de\nSubject: Refund\nThen wait."),
        ("How?", "From: a@b.de\nSubject: Refund\n\nThis is the mail that you need."),
        ("Why?", "See the ruling.\nOn 3 March 2024 the court wrote:\nAll is well."),
        ("Which tools?", "Type this\n> ls\n> cd"),
        ("port = 80\nhost = a\nmode = on", "Corrected\n> port = 443\n> host = a\n> mode = on"),
    ],
)
def test_markup_code_and_letters_stay_whole(texts):
    assert stripped(exchange(*texts), Counter()) == exchange(*texts)


def test_repetitive_mails_are_stripped_quickly():
    began = time.process_time()
    for unit in (
        "a",
        " ",
        "\n",
        "<",
        "<p>",
        "On ",
        "> a\n",
        "From: a\n",
        "<blockquote>a",
        "\ufdd0",
        "use ",
        "Thanks,\n",
    ):
        stripped(exchange("Q", "x\n" + unit * (100_000 // len(unit)) + "y"), Counter())
    assert time.process_time() - began < 10


@pytest.mark.parametrize("quote", ["<blockquote>", '<blockquote class="gmail_quote">'])
@pytest.mark.parametrize("question", ["It hangs.", "I have tried\nrouter --reset"])
def test_a_command_in_a_blockquote_stays(question, quote):
    answer = f"<p>Run this:</p>{quote}router --reset</blockquote><p>Then wait.</p>{GMAIL}"
    assert last_answer(question, answer) == ["Run this:", "router --reset", "Then wait."]


@pytest.mark.parametrize(
    ("answer", "kept"),
    [
        ("<p>Run</p><blockquote><p>a</p><blockquote>b</blockquote></blockquote>now<p></p>", ["Run", "a", "b", "now"]),
        ("Done.\nKind regards,\nAnn\n\nP.S. Your refund is sent.", ["Done.", "P.S. Your refund is sent."]),
        ('<p>Hi,</p><div class="gmail_signature">Your refund is sent.</div>', ["Hi,", "Your refund is sent."]),
        ("<html><body><h1>Acme</h1><p>It ships today.</p></body></html>", ["Acme", "It ships today."]),
        (f"Use the <br> tag.<br>{GMAIL}".replace("<br> ", "&lt;br&gt; "), ["Use the <br> tag."]),
    ],
)
def test_the_writers_own_text_stays(answer, kept):
    assert last_answer("How?", answer) == kept


@pytest.mark.parametrize(
    "question",
    [
        "The XML of my invoice is missing.",
        "Your HTML newsletter is broken.",
        "<p>Can you give me the HTML version?</p>",
    ],
)
def test_a_mention_of_markup_does_not_turn_stripping_off(question):
    assert last_answer(question, "<p>Sent.</p><p>Kind regards,<br>Ann</p>") == ["Sent."]


def test_a_request_protects_neither_earlier_answers_nor_a_mail_programs_quote():
    assert last_answer("Translate the invoice to HTML", f"<div>Sent.</div>{GMAIL}") == ["Sent."]
    talk = stripped(exchange("Hi", "<p>Hello</p>", "Write that in HTML", "<p>Hello</p>"), Counter())
    assert [part["content"] for part in talk[1::2]] == ["Hello", "<p>Hello</p>"]


@pytest.mark.parametrize("request_to_call", ["Otherwise,\nplease call", "Otherwise,\nHotline 0800 555 0100"])
def test_a_comma_without_a_name_is_no_closing(request_to_call):
    answer = f"Restart it.\n{request_to_call}\nhelp@acme.example"
    assert last_answer("How?", answer) == answer.splitlines()


@pytest.mark.parametrize(
    "closing",
    [
        "Best regards,\nAnn Lee",
        "-- \nAnn Lee",
        "Thanks,\n\nAnn | +44 7700 900123",
        "Atenciosamente,\nAna Silva",
        "Ystävällisin terveisin,\nAino Virtanen",
    ],
)
@pytest.mark.parametrize(
    "between", ["", "Acme. We deliver!", "12 High Street, London N1 9GU", "Please rate us.\n" * 30]
)
def test_contact_lines_after_a_closing_and_a_name_are_removed(closing, between):
    contacts = "Mobile +44 7700 900123\nTél. 01.99.00.12.34\nann@acme.example\nVisit www.acme.example today!"
    first, *rest = last_answer("How?", f"Call 555 0100.\n{closing}\n{between}\n{contacts}")
    assert first == "Call 555 0100." and not [line for line in rest if "00" in line or "example" in line]
