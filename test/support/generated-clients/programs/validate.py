"""Validates answers with the pydantic models of datamodel-code-generator, and prints one line for each."""
import json

import models

for path, title, body in json.load(open("answers.json")):
    try:
        getattr(models, title).model_validate_json(body)
        print(path, "valid")
    except ValueError as error:
        print(path, " ".join(str(error).split()))
