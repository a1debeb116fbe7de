# For clients: the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "ringfort.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7443, targetPort: https}
---
# Gives each pod its DNS name. Nodes have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ringfort.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7443, targetPort: https}
    - {name: peer, port: 7444, targetPort: peer}
