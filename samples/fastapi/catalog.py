"""The application of docs/src/tyk/openapi.md. It stores nothing, and answers with what it got."""

from typing import Annotated

from fastapi import Depends, FastAPI, UploadFile
from fastapi.security import OAuth2PasswordRequestForm
from pydantic import BaseModel

app = FastAPI(title="catalog", openapi_url="/api/openapi.json")


class Category(BaseModel):
    name: str
    children: list["Category"] = []


class UserChange(BaseModel):
    name: str | None = None
    active: bool = True


@app.post("/api/categories")
def add_category(category: Category) -> Category:
    return category


@app.patch("/api/users/{number}", response_model_exclude_unset=True)
def change_user(number: int, change: UserChange) -> UserChange:
    return change


@app.delete("/api/users/{number}", operation_id="deleteUser")
def delete_user(number: int) -> dict[str, int]:
    return {"deleted": number}


@app.post("/api/login")
def log_in(form: Annotated[OAuth2PasswordRequestForm, Depends()]) -> dict[str, str]:
    return {"user": form.username}


@app.post("/api/pictures")
def add_picture(file: UploadFile) -> dict[str, str | None]:
    return {"stored": file.filename}
