"""typed_clients.py URL MODEL QUESTION: asks for a booking in each usual way, and prints the answers as JSON."""

import json
import sys

import instructor
from langchain_openai import ChatOpenAI
from openai import OpenAI
from pydantic import BaseModel

url, model, question = sys.argv[1:]
client = OpenAI(base_url=url, api_key="unused", max_retries=0)
messages = [{"role": "system", "content": "You extract bookings."}, {"role": "user", "content": question}]


class Booking(BaseModel):
    room: str
    nights: int
    guest: str | None = None


def with_json_object():
    reply = client.chat.completions.create(model=model, messages=messages, response_format={"type": "json_object"})
    return Booking.model_validate_json(reply.choices[0].message.content)


parsed = client.chat.completions.parse(model=model, messages=messages, response_format=Booking, temperature=1)
found = {"openai parse": parsed.choices[0].message.parsed, "openai json_object": with_json_object()}
for method in ("json_schema", "json_mode", "function_calling"):
    chain = ChatOpenAI(model=model, base_url=url, api_key="unused").with_structured_output(Booking, method=method)
    found[f"LangChain {method}"] = chain.invoke(messages)
    found[f"LangChain {method}, streamed"] = list(chain.stream(messages))[-1]
for mode in ("TOOLS", "JSON", "JSON_SCHEMA", "MD_JSON"):
    completions = instructor.from_openai(client, mode=instructor.Mode[mode]).chat.completions
    own = [dict(message) for message in messages]
    found[f"instructor {mode}"] = completions.create(model=model, messages=own, response_model=Booking, max_retries=0)
print(json.dumps({way: booking.model_dump() for way, booking in found.items()}))
