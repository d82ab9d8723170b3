FROM python:3.13-slim
WORKDIR /app
COPY requirements.txt catalog.py ./
RUN pip install --no-cache-dir --requirement requirements.txt
USER 65532
CMD ["uvicorn", "catalog:app", "--host", "0.0.0.0"]
